package durable

import (
	"slices"
	"strings"
	"testing"
)

func TestRetriedMembers(t *testing.T) {
	member := func(name, state string, due int64) Row {
		return Row{Kind: "member", Name: name, At: 20, Due: due, Value: []byte(`{"id":"a/` + name + `","state":"` + state + `","task":"t"}`)}
	}
	begin := Row{Kind: "gather", Name: "g@1", Number: 1, At: 10, Value: []byte("3")}
	ended := []Row{begin, member("g@1/1", "done", 99), member("g@1/2", "failed", 99), member("g@1/3", "cancelled", 99)}
	early := []Row{begin, member("g@1/1", "done", 0), member("g@1/2", "failed", 0), member("g@1/3", "cancelled", 0)}
	end := Row{Kind: KindGathered, Name: "g", Number: 5, At: 30}
	step := func(number int, at int64) Row { return Row{Kind: "step", Name: "s", Number: number, At: at} }
	sent := Row{Kind: KindSent, Name: "child", Number: 3, At: 21}
	undone := Marker(KindUndone, "", 0)
	replay := Replay{Count: 1, ID: "1/7"}
	const both = "g@1/2 g@1/3"
	for name, c := range map[string]struct {
		replay     Replay
		rows, more []Row
		want       string
	}{
		"no replay":                            {Replay{}, ended, nil, ""},
		"a replay":                             {replay, ended, []Row{end}, both},
		"sent again":                           {Replay{SentAgain: true}, ended, nil, both},
		"a later run of the replay":            {replay, ended, replay.Seen(), ""},
		"a gather that began after the replay": {Replay{Count: 1, Time: 9}, ended, nil, ""},
		"a gather that began before it":        {Replay{Count: 1, Time: 30}, ended, nil, both},
		"members that have not ended":          {replay, ended[:2], []Row{step(6, 40)}, both},
		"a step after the end":                 {replay, ended, []Row{end, step(6, 40)}, ""},
		"the same with --retry-steps":          {Replay{Count: 1, RetryStepsID: "1/7"}, ended, []Row{end, step(6, 40)}, both},
		"a step that has only begun":           {replay, ended, []Row{end, Marker(KindBegan, "s", 5)}, ""},
		"a step before the end":                {replay, ended, []Row{end, step(4, 25)}, both},
		"a step that was running":              {replay, ended, []Row{end, step(6, 40), Marker(KindBegan, "s", 0)}, both},
		"a later step, without an end":         {replay, ended, []Row{step(2, 40)}, ""},
		"an earlier step, without an end":      {replay, ended, []Row{step(2, 15)}, both},
		"a later child job, without an end":    {replay, ended, []Row{sent}, ""},
		"a child job of the same suspension":   {replay, early, []Row{sent}, both},
		"an undone cancellation":               {Replay{}, ended, []Row{undone}, "g@1/3"},
		"the same after the end was reported":  {Replay{}, ended, []Row{undone, end}, ""},
		"another job has the member's id": {replay, ended[:3], []Row{
			{Kind: "member", Name: "g@1/3", At: 20, Value: []byte(`{"state":"failed","error":{"reason":"id_reused"}}`)},
		}, "g@1/2"},
	} {
		if got := strings.Join(c.replay.Retries(slices.Concat(c.rows, c.more)).Members, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

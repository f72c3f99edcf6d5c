package durable

import (
	"encoding/json"
	"testing"
)

func TestRoundChoosesItsArguments(t *testing.T) {
	restarted := Round{Arguments: new(Arguments), Replaces: "edited", First: "first"}
	for name, c := range map[string]struct {
		round    Round
		delivery Delivery
		want     Choice
	}{
		"an edit in the first round":              {Round{}, Delivery{Hash: "new", Edited: true}, UseMessage},
		"the job's own message":                   {restarted, Delivery{Hash: "edited"}, UseRound},
		"its very first arguments":                {restarted, Delivery{Hash: "first", Corrected: true}, UseRound},
		"the arguments of the round, sent again":  {restarted, Delivery{Hash: "new", RepeatsRound: true, Corrected: true}, UseRound},
		"an edit of the round's arguments":        {restarted, Delivery{Hash: "first", HasRound: true, Edited: true}, UseMessage},
		"an edit of earlier arguments":            {restarted, Delivery{Hash: "new", Edited: true}, StaleEdit},
		"a corrected job":                         {restarted, Delivery{Hash: "new", Corrected: true}, BeginRound},
		"a job that has run with other arguments": {restarted, Delivery{Hash: "new"}, UseMessage},
	} {
		if got := c.round.Choose(c.delivery); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestStepsBelongToAnotherJobUntilThisOneHasRecordedAStep(t *testing.T) {
	earlier := []Row{{Kind: "step", At: 1}, {Kind: KindCorrected, At: 2, Value: json.RawMessage("7")}}
	for name, c := range map[string]struct {
		rows   []Row
		digest int64
		want   bool
	}{
		"no correction":       {earlier[:1], 9, false},
		"another job":         {earlier, 9, true},
		"the first job again": {earlier, 7, false},
		"a later step":        {append(earlier[:2:2], Row{Kind: "step", At: 3}), 9, false},
	} {
		if got := IsCorrected(c.rows, func() int64 { return c.digest }); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestMembersAreComparedOnlyAfterTheArgumentsHaveChanged(t *testing.T) {
	recorded := GatherChecksum(4, 1)
	for name, c := range map[string]struct {
		recorded, current int64
		want              bool
	}{
		"both have changed":           {recorded, GatherChecksum(8, 2), true},
		"only the arguments":          {recorded, GatherChecksum(8, 1), false},
		"only the members":            {recorded, GatherChecksum(4, 2), false},
		"a gather without a checksum": {0, GatherChecksum(8, 2), false},
	} {
		if got := HasOtherMembers(c.recorded, c.current); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestAHandoverCountsOnlyUntilTheJobHasRun(t *testing.T) {
	rows := []Row{{Kind: KindFailure, Name: "charge", At: 1}}
	for _, c := range []struct {
		added Row
		want  bool
	}{
		{Row{Kind: KindHook, At: 2}, false},
		{Row{Kind: KindCorrected, At: 3}, true},
		{Row{Kind: KindInbox, At: 4}, true},
		{Row{Kind: "sleep", At: 5}, false},
	} {
		rows = append(rows, c.added)
		if got := IsFirstRunSinceHandover(rows); got != c.want {
			t.Errorf("after the row %s: got %v, want %v", c.added.Kind, got, c.want)
		}
	}
}

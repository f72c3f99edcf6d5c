package pidbox

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestRevokeByStamps(t *testing.T) {
	n, _ := node()
	ask(t, n, "revoke_by_stamped_headers", `{"headers": {"batch": ["a", 7]}}`)
	for _, tt := range []struct {
		stamps any
		want   string
	}{
		{map[string]any{"batch": "a"}, "true"},
		{map[string]any{"other": "x", "batch": []any{"b", int32(7)}}, "true"},
		{map[string]any{"batch": "b", "other": "a"}, ""},
		{nil, ""},
	} {
		if got := decode(t, n, map[string]any{"stamps": tt.stamps}).Headers[HeaderRevoked]; got != tt.want {
			t.Errorf("%v: revoked is %q, want %q", tt.stamps, got, tt.want)
		}
	}
}

// TestMingle: a node that starts knows what the others do, and forgets it when they would.
func TestMingle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, _ := node()
		old.Revoke("early")
		time.Sleep(2 * time.Hour) // the bubble's time
		old.Revoke("late")
		if got := ask(t, old, "hello", `{"from_node": "celery@host"}`); got != "null" {
			t.Errorf("it has greeted itself with %s", got)
		}
		fresh, _ := node()
		fresh.Revoke("own")
		for _, answer := range []string{ask(t, old, "hello", `{"from_node": "w2@host"}`), `{"revoked": {"of Celery": [23.5, "of Celery"]}, "clock": 9}`, "null"} {
			if err := fresh.onGreetings([]byte(`{"w@host":`+answer+`}`), time.Now()); err != nil {
				t.Fatal(err)
			}
		}
		want := []string{"early", "own", "late", "of Celery"}
		if diff := cmp.Diff(want, fresh.revoked.all(time.Now())); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
		if diff := cmp.Diff(want[1:], fresh.revoked.all(time.Now().Add(time.Hour))); diff != "" {
			t.Errorf("an hour later (-want +got):\n%s", diff)
		}
	})
}

// calls is a companion that notes what it is asked.
type calls []string

func (c *calls) Call(_ context.Context, name string, args json.RawMessage) ([]byte, error) {
	*c = append(*c, fmt.Sprintf("%s %s", name, args))
	return []byte(`"done"`), nil
}

func TestWhatTheCompanionIsAsked(t *testing.T) {
	n, _ := node()
	asked := new(calls)
	n.Companion, n.App.Remote.Commands = asked, []string{"dance"}
	if got := ask(t, n, "dance", `{"n": 2}`); got != `"done"` {
		t.Errorf("got %s, want the answer of the companion", got)
	}
	ask(t, n, "revoke", `{"task_id": "x"}`)
	n.App.Remote.MarksRevoked = true
	ask(t, n, "revoke", `{"task_id": "y", "terminate": true}`)
	if diff := cmp.Diff(&calls{`command ["dance",{"n":2}]`, `command ["revoke",{"task_id":["y"]}]`}, asked); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// slowBackend is a sidecar whose write to the result backend takes the given time.
type slowBackend struct {
	takes time.Duration
	order chan<- string
}

func (b slowBackend) Call(context.Context, string, json.RawMessage) ([]byte, error) {
	<-time.After(b.takes)
	b.order <- "marked"
	return nil, nil
}

// reportingSystem reports when a task is terminated.
type reportingSystem struct {
	System
	order chan<- string
}

func (s reportingSystem) Terminate(context.Context, string, string) (int, error) {
	s.order <- "terminated"
	return 1, nil
}

func TestTerminateWaitsForTheResultBackendUnlessItHangs(t *testing.T) {
	for takes, want := range map[time.Duration][]string{
		time.Second: {"marked", "terminated", "replied"},
		callTime:    {"terminated", "marked", "replied"},
	} {
		synctest.Test(t, func(t *testing.T) {
			order := make(chan string, len(want))
			n, system := node()
			n.System = reportingSystem{system, order}
			n.Companion = slowBackend{takes, order}
			n.App.Remote.MarksRevoked = true
			ask(t, n, "revoke", `{"task_id": "a", "terminate": true}`)
			order <- "replied"
			if diff := cmp.Diff(want, []string{<-order, <-order, <-order}); diff != "" {
				t.Errorf("with a write of %v (-want +got):\n%s", takes, diff)
			}
		})
	}
}

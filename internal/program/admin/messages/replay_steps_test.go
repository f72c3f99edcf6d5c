package messages

import (
	"testing"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/job"
)

func TestForceAppliesToOneReplay(t *testing.T) {
	for force, want := range map[bool]any{true: job.StepsForced, false: nil} {
		d := new(broker.Delivery)
		d.Headers = map[string]any{job.HeaderRecord: "a:1", job.HeaderSteps: job.StepsForced}
		r := &replay{records: new(records), opts: ReplayOptions{To: "work", MaxReplays: 3, Force: force, Explicit: true}, filter: new(dlq.Filter)}
		if got := r.copyOf(d, new(dlq.Letter)).Headers[job.HeaderSteps]; got != want {
			t.Errorf("with Force %v: got the header %v, want %v", force, got, want)
		}
	}
}

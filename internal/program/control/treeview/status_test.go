package treeview

import (
	"testing"

	"github.com/magne-actors/magne-actors/internal/program/control"
)

func TestPoolLineCountsTheJobsThatItsSentenceLacks(t *testing.T) {
	for condition, want := range map[control.Condition]string{
		control.Busy:    "Queued: 1,002.",
		control.Paused:  "Queued: 1,002. Retries waiting: 3.",
		control.Stopped: "Queued: 1,002. Waiting for a limit: 7. Retries waiting: 3.",
	} {
		p := &control.PoolWork{Condition: condition, Messages: new(1000), Queued: 2, Retrying: 3, Backlog: control.Backlog{"api": 7}}
		if got := waitingJobs(p, new(control.QueuedCounter).Pool(p)); got != want {
			t.Errorf("%s: got %q, want %q", condition, got, want)
		}
	}
}

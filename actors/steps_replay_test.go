package actors

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/test/steptest"
	"github.com/magne-actors/magne-actors/store"
)

func (r *stepsRig) replayedWithRetrySteps() broker.Publication {
	p := r.replayed("dead", "")
	p.Headers[job.HeaderRetrySteps] = p.Headers[job.HeaderReplays]
	return p
}

func TestOperatorCanRetryAStepThatAnotherHasFollowed(t *testing.T) {
	var j steptest.Journal
	var broken atomic.Bool
	broken.Store(true)
	withOrder(t, func(ctx context.Context) error {
		return errors.Join(j.SlowStep("ship", 0, &broken)(ctx), j.Step(ctx, "unlock", nil))
	}, func(r *stepsRig) {
		r.awaitState("a", store.Failed)
		broken.Store(false)
		r.replay("a", store.Failed)
		r.broker.Put("work", r.replayedWithRetrySteps())
		r.awaitState("a", store.Done)
		r.want("steps", &j, "unlock ship")
	})
}

// The broker delivers the message again if its ack is lost.
func TestRefundedJobDoesNotShipWhenItsMessageArrivesAgain(t *testing.T) {
	var j steptest.Journal
	var broken atomic.Bool
	broken.Store(true)
	withOrder(t, j.ShipOrRefund(&broken), func(r *stepsRig) {
		r.awaitState("a", store.Failed)
		broken.Store(false)
		r.send("a", "order")
		wait(time.Minute)
		r.want("steps", &j, "refund")
		r.awaitState("a", store.Failed)
	})
}

// deliver publishes a message, and returns when its job has reached the state.
func (r *stepsRig) deliver(p broker.Publication, state store.State) {
	r.t.Helper()
	r.broker.Put("work", p)
	wait(time.Second)
	r.awaitState("a", state)
}

func TestStepThatFailsAgainAfterItsRefundNeedsRetryStepsAgain(t *testing.T) {
	var j steptest.Journal
	var broken atomic.Bool
	broken.Store(true)
	withOrder(t, j.ShipOrRefund(&broken), func(r *stepsRig) {
		r.awaitState("a", store.Failed)
		first := r.replayedWithRetrySteps()
		r.deliver(first, store.Failed)
		broken.Store(false)
		r.replay("a", store.Failed)
		r.deliver(first, store.Failed)
		r.send("a", "order") // its dead letter counts replays from the start
		wait(time.Minute)
		r.want("steps", &j, "refund")
		r.deliver(r.replayedWithRetrySteps(), store.Done)
		r.want("steps", &j, "refund ship")
		r.want("steps in the record", len(r.get("a").Steps), 2)
	})
}

package actors

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

func TestOneReplayRunsAllFailedParallelSteps(t *testing.T) {
	var j journal
	var broken atomic.Bool
	broken.Store(true)
	withOrder(t, func(ctx context.Context) error {
		uncancelled := func(context.Context) error { return j.slowStep("b", 2*time.Second, &broken)(ctx) }
		return inGroup(ctx, j.slowStep("a", time.Second, &broken), uncancelled, j.slowStep("c", 3*time.Second, &broken), j.slowStep("slow", 4*time.Second, nil))
	}, func(r *stepsRig) {
		r.awaitState("a", store.Failed)
		broken.Store(false)
		r.replay("a", store.Done)
		r.want("steps", &j, "slow a b c")
	})
}

func (r *stepsRig) replayedWithRetrySteps() broker.Publication {
	p := r.replayed("dead", "")
	p.Headers[job.HeaderRetrySteps] = p.Headers[job.HeaderReplays]
	return p
}

func TestOperatorCanRetryAStepThatAnotherHasFollowed(t *testing.T) {
	var j journal
	var broken atomic.Bool
	broken.Store(true)
	withOrder(t, func(ctx context.Context) error {
		return errors.Join(j.slowStep("ship", 0, &broken)(ctx), j.step(ctx, "unlock", nil))
	}, func(r *stepsRig) {
		r.awaitState("a", store.Failed)
		broken.Store(false)
		r.replay("a", store.Failed)
		r.broker.Put("work", r.replayedWithRetrySteps())
		r.awaitState("a", store.Done)
		r.want("steps", &j, "unlock ship")
	})
}

// shipOrRefund returns a task that refunds and fails if it cannot ship.
func (j *journal) shipOrRefund(broken *atomic.Bool) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := j.slowStep("ship", 0, broken)(ctx); err != nil {
			return errors.Join(err, j.step(ctx, "refund", nil))
		}
		return nil
	}
}

// The broker delivers the message again if its ack is lost.
func TestRefundedJobDoesNotShipWhenItsMessageArrivesAgain(t *testing.T) {
	var j journal
	var broken atomic.Bool
	broken.Store(true)
	withOrder(t, j.shipOrRefund(&broken), func(r *stepsRig) {
		r.awaitState("a", store.Failed)
		broken.Store(false)
		r.send("a", "order")
		wait(time.Minute)
		r.want("steps", &j, "refund")
		r.awaitState("a", store.Failed)
	})
}

func TestRetryStepsAppliesOnceToEachReplay(t *testing.T) {
	var j journal
	var cannotReserve, broken atomic.Bool
	cannotReserve.Store(true)
	broken.Store(true)
	withOrder(t, func(ctx context.Context) error {
		if err := j.slowStep("reserve", 0, &cannotReserve)(ctx); err != nil {
			return err
		}
		return j.shipOrRefund(&broken)(ctx)
	}, func(r *stepsRig) {
		r.awaitState("a", store.Failed)
		cannotReserve.Store(false)
		replay := r.replayedWithRetrySteps()
		r.broker.Put("work", replay)
		wait(time.Minute)
		r.want("steps after the replay", &j, "reserve refund")
		broken.Store(false)
		r.broker.Put("work", replay)
		wait(time.Minute)
		r.want("steps after its duplicate", &j, "reserve refund")
		r.broker.Put("work", r.replayedWithRetrySteps())
		r.awaitState("a", store.Done)
		r.want("steps after the next replay", &j, "reserve refund ship")
	})
}

func TestReplayOfAFailedRefundDoesNotShip(t *testing.T) {
	var j journal
	var broken atomic.Bool
	var runs atomic.Int64
	broken.Store(true)
	withOrder(t, func(ctx context.Context) error {
		if runs.Add(1) == 2 {
			return errors.New("the first run of the replay is interrupted")
		}
		if j.slowStep("ship", 0, &broken)(ctx) != nil {
			return j.slowStep("refund", 0, &broken)(ctx)
		}
		return nil
	}, func(r *stepsRig) {
		r.awaitState("a", store.Failed)
		broken.Store(false)
		r.replay("a", store.Done)
		r.want("steps", &j, "refund")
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
	var j journal
	var broken atomic.Bool
	broken.Store(true)
	withOrder(t, j.shipOrRefund(&broken), func(r *stepsRig) {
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

func TestUnnecessaryRetryStepsDoesNotAffectLaterReplays(t *testing.T) {
	var j journal
	var broken atomic.Bool
	broken.Store(true)
	withOrder(t, j.slowStep("ship", 0, &broken), func(r *stepsRig) {
		r.awaitState("a", store.Failed)
		r.deliver(r.replayedWithRetrySteps(), store.Failed)
		broken.Store(false)
		r.replay("a", store.Done)
		r.want("steps", &j, "ship")
	})
}

func TestRefundWithoutARecordedResultPreventsShipping(t *testing.T) {
	var j journal
	var failures atomic.Int64
	failures.Store(1)
	var broken atomic.Bool
	broken.Store(true)
	withOrder(t, func(ctx context.Context) error {
		retried := func(context.Context) error { // its second attempt begins after the failure, and is no refund
			_, err := task.Step(task.WithRetry(ctx, task.RetryPolicy{Initial: 200 * time.Millisecond}), "label", failsWhile(&failures))
			return err
		}
		err := inGroup(ctx, j.slowStep("ship", 10*time.Millisecond, &broken), retried)
		if err != nil {
			_, err = task.Step(ctx, "refund", func(context.Context) ([]byte, error) {
				j.add("refund")
				return make([]byte, 2<<20), nil // exceeds store.max_result
			})
		}
		return err
	}, func(r *stepsRig) {
		r.awaitState("a", store.Failed)
		broken.Store(false)
		r.replay("a", store.Failed)
		r.want("steps", &j, "refund refund")
	})
}

func TestStepThatAFailureHasCancelledDoesNotPreventItsReplay(t *testing.T) {
	var j journal
	var broken atomic.Bool
	broken.Store(true)
	late := func(name string, errorOf func(context.Context) error) func(context.Context) error {
		return func(ctx context.Context) error {
			wait(2 * time.Second)
			_, err := task.Step(ctx, name, func(ctx context.Context) (any, error) { return nil, errorOf(ctx) })
			return err
		}
	}
	dial := func(ctx context.Context) error { // package net has its own text for a cancellation
		if ctx.Err() == nil {
			return nil
		}
		_, err := new(net.Dialer).DialContext(ctx, "unix", filepath.Join(t.TempDir(), "unused"))
		return err
	}
	withOrder(t, func(ctx context.Context) error {
		return inGroup(ctx, j.slowStep("a", time.Second, &broken), late("b", context.Context.Err), late("c", context.Cause), late("d", dial))
	}, func(r *stepsRig) {
		r.awaitState("a", store.Failed)
		broken.Store(false)
		r.replay("a", store.Done)
		r.want("steps", &j, "a")
	})
}

func TestDuplicateOfAReplayIsRecognizedAfterARestart(t *testing.T) {
	var j journal
	var cannotReserve, broken atomic.Bool
	cannotReserve.Store(true)
	broken.Store(true)
	withOrder(t, func(ctx context.Context) error {
		if j.String() != "" {
			return j.shipOrRefund(&broken)(ctx)
		}
		if err := j.slowStep("reserve", 0, &cannotReserve)(ctx); err != nil {
			return err
		}
		return task.Restart(ctx, 1)
	}, func(r *stepsRig) {
		r.awaitState("a", store.Failed)
		cannotReserve.Store(false)
		replay := r.replayedWithRetrySteps()
		r.deliver(replay, store.Failed)
		broken.Store(false)
		r.deliver(replay, store.Failed)
		r.want("steps", &j, "reserve refund")
	})
}

func TestRefundDoesNotStartInACancelledJob(t *testing.T) {
	var j journal
	var cancelled atomic.Bool
	withOrder(t, func(ctx context.Context) error {
		err := j.step(ctx, "ship", task.Discard(errors.New("no stock")))
		for !cancelled.Load() {
			<-time.After(time.Millisecond)
		}
		return errors.Join(err, j.step(ctx, "refund", nil))
	}, func(r *stepsRig) {
		r.within(time.Minute, "the failure is recorded", func() bool { return len(r.get("a").Steps) == 1 })
		_, err := r.records.Cancel(r.t.Context(), "a")
		cancelled.Store(true)
		r.check(err)
		r.awaitState("a", store.Cancelled)
		r.want("steps", &j, "ship")
	})
}

func TestRefundThatIsCancelledWhileItRunsPreventsShipping(t *testing.T) {
	var j journal
	var broken atomic.Bool
	broken.Store(true)
	refund := func(ctx context.Context) error {
		_, err := task.Step(ctx, "refund", func(ctx context.Context) (any, error) {
			wait(3 * time.Second)
			return nil, ctx.Err()
		})
		return err
	}
	approval := func(ctx context.Context) error {
		_, err := task.WaitFor[any](ctx, "ok", time.Second)
		return err
	}
	withOrder(t, func(ctx context.Context) error {
		if err := j.slowStep("ship", 0, &broken)(ctx); err != nil {
			return errors.Join(err, inGroup(ctx, refund, approval))
		}
		return nil
	}, func(r *stepsRig) {
		r.awaitState("a", store.Failed)
		broken.Store(false)
		r.replay("a", store.Failed)
		r.want("steps", &j, "")
	})
}

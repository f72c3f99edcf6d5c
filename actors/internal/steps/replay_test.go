package steps

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/test/steptest"
	"github.com/magne-actors/magne-actors/task"
)

func TestReplayTriesAFailedStepAgainIfNothingFollowedIt(t *testing.T) {
	var j steptest.Journal
	var left atomic.Int64
	left.Store(3)
	withOrder(t, func(ctx context.Context) error {
		if err := j.Step(ctx, "charge", nil); err != nil {
			return err
		}
		_, err := task.Step(task.WithRetry(ctx, task.RetryPolicy{MaxAttempts: 2}), "ship", steptest.FailsWhile(&left))
		return err
	}, func(r *rig) {
		r.send(failed)
		r.want("failures left", left.Load(), 1)
		r.replay(done)
		r.want("steps", &j, "charge")
	})
}

func TestOneReplayRunsAllFailedParallelSteps(t *testing.T) {
	var j steptest.Journal
	var broken atomic.Bool
	broken.Store(true)
	withOrder(t, func(ctx context.Context) error {
		uncancelled := func(context.Context) error { return j.SlowStep("b", 2*time.Second, &broken)(ctx) }
		return steptest.InGroup(ctx, j.SlowStep("a", time.Second, &broken), uncancelled, j.SlowStep("c", 3*time.Second, &broken), j.SlowStep("slow", 4*time.Second, nil))
	}, func(r *rig) {
		r.send(failed)
		broken.Store(false)
		r.replay(done)
		r.want("steps", &j, "slow a b c")
	})
}

func TestRetryStepsAppliesOnceToEachReplay(t *testing.T) {
	var j steptest.Journal
	var cannotReserve, broken atomic.Bool
	cannotReserve.Store(true)
	broken.Store(true)
	withOrder(t, func(ctx context.Context) error {
		if err := j.SlowStep("reserve", 0, &cannotReserve)(ctx); err != nil {
			return err
		}
		return j.ShipOrRefund(&broken)(ctx)
	}, func(r *rig) {
		r.send(failed)
		cannotReserve.Store(false)
		replay := r.replayWithRetrySteps()
		r.deliver(replay, failed)
		r.want("steps after the replay", &j, "reserve refund")
		broken.Store(false)
		r.deliver(replay, failed)
		r.want("steps after its duplicate", &j, "reserve refund")
		r.deliver(r.replayWithRetrySteps(), done)
		r.want("steps after the next replay", &j, "reserve refund ship")
	})
}

func TestReplayOfAFailedRefundDoesNotShip(t *testing.T) {
	var j steptest.Journal
	var broken atomic.Bool
	var runs atomic.Int64
	broken.Store(true)
	withOrder(t, func(ctx context.Context) error {
		if runs.Add(1) == 2 {
			return errors.New("the first run of the replay is interrupted")
		}
		if j.SlowStep("ship", 0, &broken)(ctx) != nil {
			return j.SlowStep("refund", 0, &broken)(ctx)
		}
		return nil
	}, func(r *rig) {
		r.send(failed)
		broken.Store(false)
		r.replay(done)
		r.want("steps", &j, "refund")
	})
}

func TestUnnecessaryRetryStepsDoesNotAffectLaterReplays(t *testing.T) {
	var j steptest.Journal
	var broken atomic.Bool
	broken.Store(true)
	withOrder(t, j.SlowStep("ship", 0, &broken), func(r *rig) {
		r.send(failed)
		r.deliver(r.replayWithRetrySteps(), failed)
		broken.Store(false)
		r.replay(done)
		r.want("steps", &j, "ship")
	})
}

func TestRefundWithoutARecordedResultPreventsShipping(t *testing.T) {
	var j steptest.Journal
	var failures atomic.Int64
	failures.Store(1)
	var broken atomic.Bool
	broken.Store(true)
	withOrder(t, func(ctx context.Context) error {
		retried := func(context.Context) error { // its second attempt begins after the failure, and is no refund
			_, err := task.Step(task.WithRetry(ctx, task.RetryPolicy{Initial: 200 * time.Millisecond}), "label", steptest.FailsWhile(&failures))
			return err
		}
		err := steptest.InGroup(ctx, j.SlowStep("ship", 10*time.Millisecond, &broken), retried)
		if err != nil {
			_, err = task.Step(ctx, "refund", func(context.Context) ([]byte, error) {
				j.Add("refund")
				return make([]byte, 2<<20), nil // too large for the store of this test
			})
		}
		return err
	}, func(r *rig) {
		r.send(failed)
		broken.Store(false)
		r.replay(failed)
		r.want("steps", &j, "refund refund")
	})
}

func TestStepThatAFailureHasCancelledDoesNotPreventItsReplay(t *testing.T) {
	var j steptest.Journal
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
		return steptest.InGroup(ctx, j.SlowStep("a", time.Second, &broken), late("b", context.Context.Err), late("c", context.Cause), late("d", dial))
	}, func(r *rig) {
		r.send(failed)
		broken.Store(false)
		r.replay(done)
		r.want("steps", &j, "a")
	})
}

func TestDuplicateOfAReplayIsRecognizedAfterARestart(t *testing.T) {
	var j steptest.Journal
	var cannotReserve, broken atomic.Bool
	cannotReserve.Store(true)
	broken.Store(true)
	withOrder(t, func(ctx context.Context) error {
		if j.String() != "" {
			return j.ShipOrRefund(&broken)(ctx)
		}
		if err := j.SlowStep("reserve", 0, &cannotReserve)(ctx); err != nil {
			return err
		}
		return task.Restart(ctx, 1)
	}, func(r *rig) {
		r.send(failed)
		cannotReserve.Store(false)
		replay := r.replayWithRetrySteps()
		r.deliver(replay, failed)
		broken.Store(false)
		r.deliver(replay, failed)
		r.want("steps", &j, "reserve refund")
	})
}

func TestRefundThatIsCancelledWhileItRunsPreventsShipping(t *testing.T) {
	var j steptest.Journal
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
		if err := j.SlowStep("ship", 0, &broken)(ctx); err != nil {
			return errors.Join(err, steptest.InGroup(ctx, refund, approval))
		}
		return nil
	}, func(r *rig) {
		r.send(failed)
		broken.Store(false)
		r.replay(failed)
		r.want("steps", &j, "")
	})
}

func TestRefundDoesNotStartInACancelledJob(t *testing.T) {
	var j steptest.Journal
	var records *memoryStore
	withOrder(t, func(ctx context.Context) error {
		err := j.Step(ctx, "ship", task.Discard(errors.New("no stock")))
		records.cancelsAtNextWrite.Store(true)
		return errors.Join(err, j.Step(ctx, "refund", nil))
	}, func(r *rig) {
		records = r.store
		r.send(cancelled)
		r.want("steps", &j, "ship")
	})
}

func TestReplayWhoseStepsAreGoneIsRefusedUnlessItIsForced(t *testing.T) {
	for _, policy := range []task.Policy{{Durable: true}, {}} {
		var j steptest.Journal
		withTask(t, policy, func(ctx context.Context) error { return j.Step(ctx, "charge", nil) }, func(r *rig) {
			for count := 1; count <= 2; count++ {
				r.deliver(durable.Replay{Count: count, HadSteps: true}, failed)
			}
			r.want("steps", &j, "")
			r.deliver(durable.Replay{Count: 3, HadSteps: true, Forced: true}, done)
			r.deliver(durable.Replay{Count: 4, HadSteps: true}, done)
			r.want("steps", &j, "charge")
		})
	}
}

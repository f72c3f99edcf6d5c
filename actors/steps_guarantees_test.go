package actors

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/steptest"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

// This file tests guarantees of the manual about durable tasks. test/README.md lists all guarantees.

func TestAStepReturnsOnlyWhenItsResultIsCommitted(t *testing.T) {
	var j steptest.Journal
	withDurable(t, map[string]task.HandlerFunc{"order": func(ctx context.Context, _ *task.Message) error {
		defer j.Add("returned")
		return j.Step(ctx, "charge", nil)
	}}, func(r *stepsRig) {
		r.exec("CREATE TRIGGER refuse BEFORE INSERT ON magne_step WHEN new.name LIKE '%charge%' " +
			"BEGIN SELECT RAISE(ABORT, 'refused'); END")
		r.send("a", "order")
		wait(3 * time.Second)
		r.want("events before the commit", &j, "charge")
		r.exec("DROP TRIGGER refuse")
		r.awaitState("a", store.Done)
		r.want("events", &j, "charge returned")
	})
}

func TestOnlyTheInterruptedStepRunsAgain(t *testing.T) {
	var charges, shipments atomic.Int64
	withDurable(t, map[string]task.HandlerFunc{"order": func(ctx context.Context, _ *task.Message) error {
		if err := countStep(ctx, "charge", &charges); err != nil {
			return err
		}
		_, err := task.Step(ctx, "ship", func(ctx context.Context) (bool, error) {
			if shipments.Add(1) == 1 {
				<-ctx.Done()
			}
			return true, ctx.Err()
		})
		return err
	}}, func(r *stepsRig) {
		r.send("a", "order")
		r.within(time.Minute, "the second step runs", func() bool { return shipments.Load() == 1 })
		r.check(r.system.Restart(r.t.Context(), "router:work"))
		r.awaitState("a", store.Done)
		r.want("charges", charges.Load(), 1)
		r.want("shipments", shipments.Load(), 2)
	})
}

func TestTheStepsOfADeadLetterAreKeptForKeepFailed(t *testing.T) {
	var charges atomic.Int64
	mux := handlers(map[string]task.HandlerFunc{"order": func(ctx context.Context, _ *task.Message) error {
		if err := countStep(ctx, "charge", &charges); err != nil {
			return err
		}
		return task.Discard(errors.New("no address"))
	}})
	mux.SetPolicy("order", task.Policy{Durable: true})
	withMux(t, jobstore.Options{Keep: time.Second, KeepFailed: 20 * time.Second}, mux, func(r *stepsRig) {
		r.send("a", "order")
		wait(15 * time.Second)
		r.replay("a", store.Failed)
		r.want("charges after an early replay", charges.Load(), 1)
		r.awaitState("a", store.Unknown)
		r.replay("a", store.Failed)
		r.replay("a", store.Failed)
		r.want("charges after two late replays", charges.Load(), 1)

		r.awaitState("a", store.Unknown)
		stored := r.replayed("dead", "")
		delete(stored.Headers, job.HeaderSteps) // a stored dead letter may lack it
		r.broker.Put("work", stored)
		r.awaitState("a", store.Failed)
		r.want("charges after a late replay without the header", charges.Load(), 1)

		forced := r.replayed("dead", "")
		forced.Headers[job.HeaderSteps] = job.StepsForced
		r.broker.Put("work", forced)
		r.within(time.Minute, "a forced replay repeats the charge", func() bool { return charges.Load() == 2 })
	})
}

func TestASleepingJobContinuesOnTimeAfterItsExpiryAndThenReplies(t *testing.T) {
	const sleep = 10100 * time.Millisecond
	withDurable(t, map[string]task.HandlerFunc{"order": func(ctx context.Context, _ *task.Message) error {
		return task.Sleep(ctx, "pause", sleep)
	}}, func(r *stepsRig) {
		wait(5 * time.Second) // until the pool consumes
		p := broker.Publication{Body: []byte(`{"task":"order"}`)}
		p.MessageID = "a"
		p.ReplyTo = "replies"
		p.Headers = map[string]any{job.HeaderExpires: time.Now().Add(3 * time.Second).Format(time.RFC3339)}
		r.broker.Put("work", p)
		wait(sleep - time.Millisecond)
		r.want("messages on the broker", r.broker.Len("work")+r.broker.Delayed()+r.broker.Unsettled(), 0)
		r.want("replies during the sleep", r.broker.Len("replies"), 0)
		wait(300 * time.Millisecond)
		r.want("state", r.get("a").State, store.Done)
		r.want("replies", r.broker.Len("replies"), 1)
	})
}

func TestABurstDoesNotWaitForASuspendedJob(t *testing.T) {
	tasks := map[string]task.HandlerFunc{"order": chargeAndWait(new(atomic.Int64))}
	withSteps(t, jobstore.Options{}, tasks, func(r *stepsRig) {
		r.send("a", "order")
		r.awaitSuspended(1)
		records, err := store.Open(r.t.Context(), r.db, store.Options{})
		r.check(err)
		burst := start(r.t, Pool{Name: "work", Store: true, Mux: handlers(tasks)}, func(o *Options) {
			o.Store = records
			o.Burst = func(context.Context, string) (int, error) { return 0, nil }
		})
		r.within(time.Minute, "the burst has ended", func() bool { return len(burst.result) == 1 })
		r.check(<-burst.result)
		r.want("state", r.get("a").State, store.Waiting)
	})
}

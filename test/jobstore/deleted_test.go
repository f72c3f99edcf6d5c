package jobstore

import (
	"context"
	"database/sql"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

func testCancelDeleted(t *testing.T, db *sql.DB) {
	s := running(t, db, store.Options{})
	first := func(id, queue string) store.Job {
		return store.Job{ID: id, Queue: queue, Task: "remind", Digest: 1, Attempt: 1}
	}
	end := func(j store.Job, state store.State) {
		finish(s, claim(t, s, j, store.Run), store.Outcome{State: state})
	}
	deleted := func(what string, j store.Job, anyRevision bool, state store.State) {
		t.Helper()
		if err := s.Runtime(durable.Access{}).Deleted(t.Context(), []durable.Message{messageOf(j)}, true, anyRevision); err != nil {
			t.Fatal(err)
		}
		want(t, what, must(s.GetIn(t.Context(), j.ID, j.Queue))(t).State, state)
	}

	deleted("a job whose pool keeps no records", first("none", "work"), true, store.Unknown)
	end(first("done", "work"), store.Done)
	deleted("a duplicate of a job that has ended", first("done", "work"), true, store.Done)
	claim(t, s, first("running", "work"), store.Run)
	deleted("a duplicate of a running job", first("running", "work"), true, store.Running)

	end(first("retry", "work"), store.Waiting)
	end(first("retry", "other"), store.Waiting)
	deleted("a retry", first("retry", "work"), false, store.Cancelled)
	want(t, "its copy in another queue", must(s.GetIn(t.Context(), "retry", "other"))(t).State, store.Waiting)

	old := replacement(t, s, "moved")
	latest := replacement(t, s, "moved")
	deleted("a replaced job", old, false, store.Waiting)
	deleted("its replacement", latest, false, store.Cancelled)
	replacement(t, s, "moved")
	deleted("a replaced job, by its id", old, true, store.Cancelled)

	end(first("started", "work"), store.Waiting)
	next := replacement(t, s, "started")
	deleted("the retry of a job with a replacement", first("started", "work"), false, store.Waiting)
	claim(t, s, next, store.Run)

	attempt := claim(t, s, first("ended", "work"), store.Run)
	next = replacement(t, s, "ended")
	finish(s, attempt, store.Outcome{State: store.Done})
	deleted("the replacement of a job that has ended since", next, false, store.Cancelled)
}

func TestDelayedCancelEndsTheRecords(t *testing.T) {
	onBoth(t, func(t *testing.T, r *instance.Queues) {
		a := instance.Start(t, instance.Setup{
			URL: r.URL, Top: sqliteStore(t, ""),
			Pools: "work: {store: true, retry: {initial: 1h, max: 1h}, tasks: {old: {builtin: echo}, remind: {builtin: echo}, fail: {builtin: fail}}}",
		})
		p := must(publisher.New(publisher.Options{Dialer: amqp.Dialer{URL: r.URL}}))(t)
		defer func() { _ = p.Close(context.Background()) }()
		send := func(task, id string) {
			must(magne.Job[string]{Name: task, Queue: "work"}.Send(t.Context(), p, "", magne.ID(id), magne.In(time.Hour), magne.Replace()))(t)
		}
		state := func(id string) store.State { return must(magne.Status(t.Context(), p, id))(t).State }
		// A message that is moving to the next delay queue is not found, so the command is repeated.
		cancel := func(args ...string) (warnings string) {
			testenv.Eventually(t, "a message is cancelled", func() (bool, any) {
				out := instance.Command(t, nil, append([]string{"delayed", "cancel", "--yes", "-c", a.Config}, args...)...)
				warnings = out.Stderr
				return out.Code == 0, out
			})
			return warnings
		}

		a.Look(0, "publish", "--queue", "work", "--id", "retry", "fail")
		a.Settled("work", 1)
		want(t, "the warnings", cancel("--kind", "retry"), "")
		want(t, "a retry", state("retry"), store.Cancelled)

		send("old", "moved")
		send("remind", "moved")
		cancel("--task", "old")
		want(t, "a job whose predecessor was deleted", state("moved"), store.Waiting)
		cancel("--task", "remind", "--dry-run")
		want(t, "after a dry run", state("moved"), store.Waiting)
		cancel("--task", "remind")
		want(t, "a deleted job", state("moved"), store.Cancelled)

		send("old", "named")
		send("remind", "named")
		cancel("named", "--task", "old")
		want(t, "a job that was named by its id", state("named"), store.Cancelled)

		a.Stop()
		instance.Contains(t, cancel("named"), "may still say waiting")
	})
}

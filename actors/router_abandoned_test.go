package actors

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

// Abandoned tasks beyond the worker's number of slots each occupy a slot until they end. That also holds for a
// router that starts while they run.
func TestAbandonedTasksKeepSlots(t *testing.T) {
	p := newPool(Pool{Name: "p", Workers: 1, Slots: 2, High: 4, Low: 2}, slog.New(slog.DiscardHandler))
	row := p.workers.all()[0]
	row.abandoned.Store(3)
	d := newDispatcher(p, newLedger())
	check := func(stuck int) {
		t.Helper()
		if row.stuck != stuck || d.mailboxes.Depth(0) != stuck || row.mailboxFill.Load() != int64(stuck) {
			t.Errorf("%d slots are kept, %d taken, %d assigned, want %d", row.stuck, d.mailboxes.Depth(0), row.mailboxFill.Load(), stuck)
		}
	}
	check(1)
	row.abandoned.Add(-1)
	d.onAbandonedEnded(new(run))
	check(0)
	row.abandoned.Add(-1)
	d.onAbandonedEnded(new(run))
	check(0)
}

// The handler of an abandoned job returns while the job waits for its retry.
func TestAbandonedTaskReturnsDuringTheHold(t *testing.T) {
	for _, mode := range []Mode{Coroutine, Thread} {
		synctest.Test(t, func(t *testing.T) {
			r := start(t, Pool{
				Mode: mode, Timeout: time.Second, AbandonAfter: time.Second, High: 4,
				Retry: Retry{MaxAttempts: 2, Backoff: supervisor.Backoff{Initial: 10 * time.Second, Max: 10 * time.Second}},
				Mux: handlers(map[string]task.HandlerFunc{
					"slow": func(_ context.Context, m *task.Message) error {
						if m.Attempt == 1 {
							wait(3 * time.Second) // ignores its context, but returns
						}
						return nil
					},
				}),
			})
			r.put(1, "slow")
			wait(5 * time.Second)
			n := find(r.system.Tree(), "router:work")
			if *n.Restarts != 0 {
				t.Errorf("router restarts %d: %s", *n.Restarts, n.LastError)
			}
			wait(60 * time.Second)
			r.finish()
		})
	}
}

// In thread mode, the slot that a second stuck job holds becomes free when the first one ends.
func TestThreadSlotIsNotGivenToAStuckThread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, two := make(chan struct{}), make(chan struct{})
		var ran atomic.Int64
		r := start(t, Pool{
			Mode: Thread, High: 10, Timeout: time.Second, AbandonAfter: time.Second, Retry: Retry{MaxAttempts: 1},
			Mux: handlers(map[string]task.HandlerFunc{
				"one": func(context.Context, *task.Message) error { <-one; return nil },
				"two": func(context.Context, *task.Message) error { <-two; return nil },
				"ok":  func(context.Context, *task.Message) error { ran.Add(1); return nil },
			}),
		})
		r.put(1, "one")
		r.put(1, "two")
		r.put(3, "ok")
		wait(10 * time.Second)
		close(one)
		wait(time.Hour)
		if ran.Load() != 3 {
			t.Errorf("%d of 3 good tasks ran within an hour after the worker had a free slot", ran.Load())
		}
		close(two)
		r.broker.CutConsumers("work")
		r.put(1, "ok")
		r.until("the next task runs", func() bool { return ran.Load() == 4 })
		r.finish()
	})
}

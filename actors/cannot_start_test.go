package actors

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// notThere returns a pool whose program is missing, and a count of the attempts to start it.
func notThere(p Pool) (Pool, *atomic.Int64) {
	tries := new(atomic.Int64)
	p.Mux = handlers(map[string]task.HandlerFunc{"nap": func(context.Context, *task.Message) error {
		tries.Add(1)
		wait(time.Millisecond) // all slots of a worker fail at once
		return fmt.Errorf("pool: %w: no such file", process.ErrCannotStart)
	}})
	return p, tries
}

// A missing program is not a job's fault. No job uses up an attempt, and all stay in the queue until the
// program exists.
func TestAProgramThatIsNotThereParksItsPool(t *testing.T) {
	where := testenv.Program(t, "true")
	program := filepath.Join(t.TempDir(), "true")
	r := wallRig(t, withQueue(Pool{
		Mode: Oneshot, Workers: 2, Slots: 2, High: 10, Process: &process.Options{Spec: process.Spec{Command: []string{program}}},
		Supervise: &supervisor.Spec{Intensity: 3, Period: time.Hour, OnExhausted: supervisor.Park, Backoff: supervisor.Backoff{Initial: time.Millisecond}},
	}))
	r.put(50, "nap")
	r.soon("all are in the queue of a pool that is parked", func() bool {
		return r.system.pools.all()[0].parked.Load() && r.broker.Unsettled() == 0 && r.broker.Len("work") == 50
	})
	for _, d := range r.broker.Ready("work") {
		if n, ok := d.Headers[job.HeaderAttempt]; ok {
			t.Errorf("a message is a copy for attempt %v", n)
		}
	}
	r.soon("the tree shows the pool as failed", func() bool { return find(r.system.Tree(), "pool:work").State == "failed" })
	pool := find(r.system.Tree(), "pool:work")
	if !strings.Contains(pool.LastError, "the program cannot be started") || !strings.Contains(pool.LastError, program) {
		t.Errorf("the pool is %s: %q", pool.State, pool.LastError)
	}
	r.expect(os.Symlink(where, program))
	r.expect(r.system.Restart(t.Context(), "pool:work"))
	r.soon("all are acked", func() bool { return r.broker.Acked() == 50 })
	if n := r.broker.Len("dead"); n != 0 {
		t.Errorf("%d dead letters", n)
	}
	r.expect(r.finish())
}

// All slots of a worker fail together. A worker that is about to exit does not try newly arrived jobs.
func TestAWorkerThatCannotStartCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool, tries := notThere(Pool{
			Workers: 2, Slots: 4, High: 40,
			Supervise: &supervisor.Spec{Intensity: 5, Period: time.Hour, OnExhausted: supervisor.Park, Backoff: supervisor.Backoff{Initial: time.Second, Max: time.Second}},
		})
		r := start(t, pool)
		r.put(100, "nap")
		wait(time.Minute)
		// There are six crashes, or seven if the other worker starts before the pool is parked.
		if n := tries.Load(); n < 6*4 || n > 7*4 {
			t.Errorf("%d tries, want 4 for each of 6 or 7 workers", n)
		}
		if !r.system.pools.all()[0].parked.Load() || r.broker.Len("work") != 100 || r.broker.Len("dead") != 0 {
			t.Errorf("parked %v, %d in the queue, %d dead letters", r.system.pools.all()[0].parked.Load(), r.broker.Len("work"), r.broker.Len("dead"))
		}
		r.expect(r.finish())
	})
}

// With the wrong codec, all messages would become dead letters, so the pool is parked. A single foreign
// message among valid ones becomes a dead letter.
func TestAnotherFrameworksQueueParksItsPool(t *testing.T) {
	foreign := broker.Publication{
		Properties: broker.Properties{ContentType: "application/json", Headers: map[string]any{"lang": "py", "task": "proj.add", "id": "1"}},
		Body:       []byte(`[[2, 2], {}, {}]`),
	}
	for _, ours := range []int{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			r := start(t, Pool{Mux: naps(0), Supervise: &supervisor.Spec{Intensity: 3, Period: time.Hour, OnExhausted: supervisor.Park}})
			r.put(ours, "nap")
			synctest.Wait()
			r.broker.Put("work", foreign)
			wait(time.Minute)
			pool := r.system.pools.all()[0]
			if pool.parked.Load() != (ours == 0) || r.broker.Len("dead") != ours || r.broker.Len("work") != 1-ours {
				t.Errorf("after %d of ours: parked %t, %d dead letters, %d in the queue", ours, pool.parked.Load(), r.broker.Len("dead"), r.broker.Len("work"))
			}
			if why := find(r.system.Tree(), "pool:work").LastError; ours == 0 && !strings.Contains(why, "give the pool codec: celery") {
				t.Errorf("the pool says %q", why)
			}
			r.expect(r.finish())
		})
	}
}

// The drain must end both while the workers wait for their restart and just after it.
func TestADrainEndsWithoutTheProgram(t *testing.T) {
	for _, after := range []time.Duration{0, 500 * time.Millisecond, time.Second + time.Millisecond/2} {
		synctest.Test(t, func(t *testing.T) {
			pool, _ := notThere(Pool{
				Workers: 2, High: 40,
				Supervise: &supervisor.Spec{Intensity: 1000, Period: time.Hour, OnExhausted: supervisor.Park, Backoff: supervisor.Backoff{Initial: time.Second, Max: time.Second}},
			})
			r := start(t, pool)
			r.put(100, "nap")
			wait(after)
			begin := time.Now()
			r.expect(r.finish())
			if took := time.Since(begin); took > time.Second || r.broker.Len("work") != 100 {
				t.Errorf("after %v: a drain of %v, %d in the queue", after, took, r.broker.Len("work"))
			}
		})
	}
}

func TestABurstEndsWithoutTheProgram(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sick := napsIn("b")
		sick.Supervise = &supervisor.Spec{Intensity: 1, Period: time.Hour}
		sick, _ = notThere(sick)
		r := burst(t, Pool{Name: "a", Workers: 2, Mux: naps(time.Second)}, sick)
		err := <-r.result
		if _, ok := errors.AsType[*supervisor.ExhaustedError](err); !ok {
			t.Errorf("got %v, want that a pool gave up", err)
		}
		if r.broker.Acked() != 20 || r.broker.Len("b") != 3 || r.broker.Len("dead") != 0 {
			t.Errorf("%d acked, %d in the queue of b, %d dead letters", r.broker.Acked(), r.broker.Len("b"), r.broker.Len("dead"))
		}
	})
}

package actors

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/magne-actors/magne-actors/internal/test/fakebroker"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// databaseWorker is a worker that fails to start while its database is down.
type databaseWorker struct {
	actor.Actor
	down *atomic.Bool
}

func (databaseWorker) Starts() {}

func (w databaseWorker) Receive(ctx actor.Context) {
	w.Actor.Receive(ctx)
	if _, started := ctx.Message().(*actor.Started); !started {
		return
	}
	if w.down.Load() {
		supervisor.Quit(ctx, errors.New("connection refused"))
		return
	}
	supervisor.Ready(ctx)
}

// startWithDatabase starts four databaseWorkers under the default supervision of worker processes.
func startWithDatabase(t *testing.T, down *atomic.Bool, mux *task.Mux, observe func(supervisor.Event)) *rig {
	t.Helper()
	pool := Pool{Workers: 4, Mux: mux, Supervise: Pool{Process: new(process.Options)}.withDefaults().Supervise}
	r := &rig{t: t, broker: fakebroker.New(), result: make(chan error, 1)}
	var err error
	if r.system, err = New(Options{Dialer: r.broker, Pools: []Pool{withQueue(pool)}, Observe: observe}); err != nil {
		t.Fatal(err)
	}
	p := r.system.pools.all()[0]
	p.worker = func(i int) actor.Actor { return databaseWorker{newWorker(p, i), down} }
	ctx, cancel := context.WithCancel(t.Context())
	r.stop = cancel
	go func() { r.result <- r.system.Run(ctx) }()
	synctest.Wait()
	return r
}

func TestAPoolResumesAfterAnOutage(t *testing.T) {
	for _, c := range []struct {
		name      string
		outage    time.Duration
		atStartup bool
	}{
		{"2 s at startup", 2 * time.Second, true},
		{"2 s later", 2 * time.Second, false},
		{"5 min at startup", 5 * time.Minute, true},
		{"5 min later", 5 * time.Minute, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testOutage(t, c.outage, c.atStartup) })
		})
	}
}

func testOutage(t *testing.T, outage time.Duration, atStartup bool) {
	var down atomic.Bool
	var events, retried atomic.Int64
	down.Store(atStartup)
	r := startWithDatabase(t, &down, handlers(map[string]task.HandlerFunc{"nap": func(_ context.Context, m *task.Message) error {
		retried.Add(int64(m.Attempt - 1))
		wait(100 * time.Millisecond)
		return nil
	}}), func(supervisor.Event) { events.Add(1) })
	r.put(100, "nap")
	if !atStartup {
		wait(time.Second)
		down.Store(true)
		for _, w := range r.system.pools.all()[0].workers.all() {
			r.system.system.Send(w.pid, &crashed{errors.New("the connection was closed")})
		}
	}
	wait(2 * time.Second)
	before, eventsBefore := r.system.Stats()[0], events.Load()
	for range (outage - 2*time.Second) / time.Second {
		wait(time.Second)
		if s := r.system.Stats()[0]; !s.Parked || !s.Recovers || s.Delivered != before.Delivered || r.broker.Unsettled() > 0 {
			t.Fatalf("got parked %t, recovers %t, %d new and %d unsettled deliveries; want a parked pool without jobs",
				s.Parked, s.Recovers, s.Delivered-before.Delivered, r.broker.Unsettled())
		}
	}
	if got, most := events.Load()-eventsBefore, int64(outage/(24*time.Second)); got > most {
		t.Errorf("got %d events while the pool was parked, want at most %d, one for each retry", got, most)
	}
	down.Store(false)
	wait(40 * time.Second)
	if s := r.system.Stats()[0]; s.Parked || s.Workers != 4 || s.Acked != 100 || retried.Load() != 0 {
		t.Errorf("got parked %t, %d workers, %d acked, %d retries; want 4 workers and 100 first attempts", s.Parked, s.Workers, s.Acked, retried.Load())
	}
	r.expect(r.finish())
}

func TestAParkedOneshotPoolWaitsForItsProgram(t *testing.T) {
	program := filepath.Join(t.TempDir(), "true")
	r := wallRig(t, withQueue(Pool{
		Mode: Oneshot, Workers: 2, Process: &process.Options{Spec: process.Spec{Command: []string{program}}},
		Supervise: &supervisor.Spec{Intensity: 1, Period: time.Hour, OnExhausted: supervisor.ParkAndRetry, Backoff: supervisor.Backoff{Max: 10 * time.Millisecond}},
	}))
	r.put(10, "nap")
	r.soon("the first worker has been retried", func() bool {
		n := find(r.system.Tree(), "work/1")
		return n != nil && *n.Restarts > 10
	})
	if n := find(r.system.Tree(), "pool:work"); *n.Failures != 1 || !strings.Contains(n.LastError, program) {
		t.Errorf("got %d failures and %q, want a pool that was parked once because of %s", *n.Failures, n.LastError, program)
	}
	r.expect(os.Symlink(testenv.Program(t, "true"), program))
	r.soon("all jobs have succeeded", func() bool { return r.system.Stats()[0].Acked == 10 })
	r.expect(r.finish())
}

func TestAParkedPoolIsReplacedWithAnotherNumberOfWorkers(t *testing.T) {
	var repaired Pool
	r, finish := processRig(t, func(p *Pool) {
		p.Workers = 1
		p.Supervise = &supervisor.Spec{Intensity: -1, OnExhausted: supervisor.ParkAndRetry, Backoff: supervisor.Backoff{Initial: time.Hour, Max: time.Hour}}
		repaired = *p
		p.Process = &process.Options{Spec: process.Spec{Command: []string{testenv.Program(t, "false")}}}
	})
	r.task("waiting", "double", "4")
	r.soon("the pool is parked", func() bool { return r.stats().Parked })
	repaired.Workers = 2
	r.expect(r.system.ReplacePool(t.Context(), repaired))
	r.soon("two workers are up and the job has run", func() bool {
		s := r.stats()
		return !s.Parked && s.Workers == 2 && s.Acked == 1
	})
	r.expect(finish())
}

// hangingPool returns a pool with two slots whose task "hang" blocks until release is closed.
func hangingPool(release <-chan struct{}) Pool {
	return Pool{Slots: 2, High: 10, Timeout: time.Second, AbandonAfter: time.Second, Retry: Retry{MaxAttempts: 1}, Mux: handlers(map[string]task.HandlerFunc{
		"hang": func(context.Context, *task.Message) error { <-release; return nil },
		"nap":  sleeper(time.Millisecond),
	})}
}

func TestAPoolWithoutSlotsReturnsItsJobsAndEscalates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		defer close(release)
		r := start(t, hangingPool(release))
		r.put(10, "hang")
		wait(5 * time.Second)
		n := find(r.system.Tree(), "router:work")
		if n.State != "failed" || len(n.Warnings) != 1 || n.Warnings[0].Kind != "tasks_abandoned" {
			t.Errorf("got the state %s and the warnings %+v, want failed and tasks_abandoned", n.State, n.Warnings)
		}
		if r.broker.Unsettled() != 0 || r.broker.Len("work") != 6 {
			t.Errorf("got %d unsettled and %d in the queue, want 0 and 6", r.broker.Unsettled(), r.broker.Len("work"))
		}
		wait(escalateAfter)
		select {
		case err := <-r.result:
			if _, ok := errors.AsType[*supervisor.ExhaustedError](err); !ok || !strings.Contains(err.Error(), heldNoSlots) {
				t.Errorf("got %v, want that the pool gave up", err)
			}
		default:
			t.Errorf("Run has not returned: %v", r.finish())
		}
	})
}

func TestAbandonedTasksThatDoNotEscalate(t *testing.T) {
	for name, c := range map[string]struct {
		hanging      int
		releaseAfter time.Duration
		supervise    *supervisor.Spec
	}{
		"one slot is left":         {3, time.Hour, nil},
		"the handlers return":      {4, escalateAfter, nil},
		"the user has chosen park": {4, time.Hour, &supervisor.Spec{OnExhausted: supervisor.Park}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				release := make(chan struct{})
				pool := hangingPool(release)
				pool.Supervise = c.supervise
				r := start(t, pool)
				r.put(c.hanging, "hang")
				wait(c.releaseAfter)
				close(release)
				r.put(5, "nap")
				wait(time.Hour)
				if n := find(r.system.Tree(), "router:work"); n.State != "consuming" || len(n.Warnings) > 0 || r.system.Stats()[0].Acked != 5 {
					t.Errorf("got the state %s, the warnings %v and %d successes, want a working pool", n.State, n.Warnings, r.system.Stats()[0].Acked)
				}
				r.expect(r.finish())
			})
		})
	}
}

func TestATaskIsAbandonedAfterItsOwnTimeout(t *testing.T) {
	for _, poolTimeout := range []time.Duration{0, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			release := make(chan struct{})
			defer close(release)
			pool := hangingPool(release)
			pool.Slots, pool.Timeout, pool.Timeouts = 1, poolTimeout, map[string]time.Duration{"hang": time.Second}
			r := start(t, pool)
			r.put(1, "hang")
			r.put(1, "nap")
			wait(3 * time.Second)
			if s := r.system.Stats()[0]; s.Abandoned != 1 || s.Acked != 1 || !strings.Contains(s.Outcomes.LastError, "(1s)") {
				t.Errorf("got %d abandoned, %d successes and the error %q, want 1, 1 and the timeout of 1s", s.Abandoned, s.Acked, s.Outcomes.LastError)
			}
			r.expect(r.finish())
		})
	}
}

func TestABusyRouterShowsItsUptime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		r := start(t, Pool{Workers: 2, Mux: naps(100 * time.Millisecond)})
		r.put(400, "nap")
		wait(10*time.Second + 50*time.Millisecond)
		if n := find(r.system.Tree(), "router:work"); n.State != "paused" || !n.Since.Equal(began) {
			t.Errorf("got %s since %v, want paused since %v", n.State, n.Since, began)
		}
		r.expect(r.finish())
	})
}

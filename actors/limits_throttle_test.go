package actors

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/task"
)

// throttled is Systems on one embedded broker, whose tasks fail the test when they exceed the
// throttle. The id of a task is its key.
type throttled struct {
	*testing.T
	limit   Throttle
	takes   time.Duration
	session broker.Session
	systems []*System
	log     lockedLog

	mu      sync.Mutex
	began   map[string][]time.Time
	running map[string]int
}

func withThrottle(t *testing.T, systems int, limit Throttle, takes time.Duration, test func(*throttled)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := &throttled{T: t, limit: limit, takes: takes, began: map[string][]time.Time{}, running: map[string]int{}}
		b, err := embedded.Open(embedded.Options{})
		f.check(err)
		defer b.Close()
		f.session, err = amqp.Local(b.Dial).Dial(t.Context())
		f.check(err)
		defer f.session.Close(t.Context())
		var ended sync.WaitGroup
		defer ended.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		for range systems {
			s, err := New(Options{Logger: slog.New(slog.NewTextHandler(&f.log, nil)), Dialer: amqp.Local(b.Dial), AckTimeout: 2 * time.Minute, Pools: []Pool{f.pool("work")}, Throttles: map[string]Throttle{"api": limit}})
			f.check(err)
			ended.Go(func() { s.Run(ctx) })
			<-s.Ready()
			f.systems = append(f.systems, s)
		}
		test(f)
	})
}

func (f *throttled) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *throttled) pool(queue string) Pool {
	return withQueue(Pool{Queue: amqp.QuorumQueue(queue), Slots: 50, Throttle: "api", Fair: Key(f.limit.Per), Mux: handlers(map[string]task.HandlerFunc{"call": f.call})})
}

// call ignores its context, and so outlives its router.
func (f *throttled) call(_ context.Context, m *task.Message) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	l, before := f.limit, f.began[m.ID]
	f.began[m.ID] = append(before, time.Now())
	if i := len(before) - l.Burst; l.Rate > 0 && i >= 0 && time.Since(before[i]) < l.Period() {
		f.Errorf("got %d starts within %v, want %v", l.Burst+1, time.Since(before[i]), l)
	}
	f.running[m.ID]++
	if l.Running > 0 && f.running[m.ID] > l.Running {
		f.Errorf("got %d running, want %v", f.running[m.ID], l)
	}
	takes := f.takes
	f.mu.Unlock()
	wait(takes)
	f.mu.Lock()
	f.running[m.ID]--
	return nil
}

func (f *throttled) put(queue, key string, n int) {
	for range n {
		f.check(broker.PublishAndWait(f.Context(), f.session, &broker.Publication{RoutingKey: queue, Body: fmt.Appendf(nil, `{"task":"call","id":%q,"args":[%[1]q]}`, key)}))
	}
}

// after lets time pass, and checks how many tasks of a key have started.
func (f *throttled) after(d time.Duration, key string, least int) {
	f.Helper()
	wait(d)
	f.mu.Lock()
	defer f.mu.Unlock()
	if got := len(f.began[key]); got < least {
		f.Errorf("got %d tasks of %s begun, want %d", got, key, least)
	}
}

func TestThrottleAllowsItsFullRateWhicheverInstanceHasTheJobs(t *testing.T) {
	withThrottle(t, 3, Throttle{Rate: 100, Burst: 20}, 50*time.Millisecond, func(f *throttled) {
		f.put("work", "a", 1200)
		f.after(5*time.Second, "a", 490)
		f.check(f.systems[0].Pause(f.Context(), "work"))
		f.check(f.systems[1].Pause(f.Context(), "work"))
		f.after(5*time.Second, "a", 950)
	})
}

func TestThrottleOfRunningTasks(t *testing.T) {
	withThrottle(t, 3, Throttle{Running: 10}, time.Second, func(f *throttled) {
		f.put("work", "a", 400)
		f.after(9500*time.Millisecond, "a", 95)
		f.check(f.systems[0].Restart(f.Context(), "router:work"))
		f.check(f.systems[1].ReplacePool(f.Context(), f.pool("work")))
		f.check(f.systems[2].Restart(f.Context(), fleetID))
		f.check(f.systems[0].RemovePool(f.Context(), "work"))
		f.after(20*time.Second, "a", 285)
	})
}

func TestThrottleOfTwoPools(t *testing.T) {
	withThrottle(t, 1, Throttle{Running: 1}, time.Second, func(f *throttled) {
		f.check(f.systems[0].AddPool(f.Context(), f.pool("other")))
		synctest.Wait()
		f.put("work", "a", 30)
		f.put("other", "a", 30)
		f.after(30*time.Second, "a", 29)
		for _, s := range f.systems[0].Stats() {
			if s.Acked < 10 {
				f.Errorf("%s has done %d of 30, want its turns", s.Pool, s.Acked)
			}
		}
	})
}

func TestThrottleForEachKey(t *testing.T) {
	withThrottle(t, 2, Throttle{Rate: 20, Burst: 4, Running: 3, Per: "arg:0"}, 10*time.Millisecond, func(f *throttled) {
		f.put("work", "large", 600)
		f.put("work", "small", 20)
		f.after(2*time.Second, "small", 20)
		f.after(30*time.Second, "large", 600)
	})
}

func TestAThrottledPoolPrefetchesOnlyTheJobsItCanStartSoon(t *testing.T) {
	withThrottle(t, 1, Throttle{Rate: 0.01, Burst: 1}, 10*time.Second, func(f *throttled) {
		f.put("work", "a", 100)
		f.after(80*time.Second, "a", 1)
		if s := f.systems[0].Stats()[0]; s.InFlight != 2 || s.Throttle.Waiting != 2 || s.Requeued != 0 || s.PutOff == 0 {
			f.Errorf("got %d in flight, %d waiting, %d handed back, %d put off, want 2, 2, none and some", s.InFlight, s.Throttle.Waiting, s.Requeued, s.PutOff)
		}
		f.limit = Throttle{Rate: 2, Burst: 1} // many more run than begin in a second
		f.check(f.systems[0].Fleet().SetThrottles(map[string]Throttle{"api": f.limit}))
		f.after(20*time.Second, "a", 40)
	})
}

func TestAThrottledPoolPrefetchesMoreWhileItsTasksAreShort(t *testing.T) {
	withThrottle(t, 1, Throttle{Running: 2}, time.Millisecond, func(f *throttled) {
		p := f.pool("short")
		p.Rise = 300
		f.check(f.systems[0].AddPool(f.Context(), p))
		synctest.Wait()
		inFlight := func() int64 { return f.systems[0].Stats()[1].InFlight }
		f.put("short", "a", 1500)
		f.after(500*time.Millisecond, "a", 500)
		if peak := f.systems[0].pools.all()[1].generation.Load().watermark.Peak(); peak < 100 { // the current number moves between the watermarks
			f.Errorf("got at most %d jobs in flight, want about those of 100 ms", peak)
		}
		f.mu.Lock()
		f.takes = time.Second
		f.mu.Unlock()
		wait(40 * time.Second)
		if inFlight() > 20 {
			f.Errorf("got %d jobs in flight after the tasks became slow, want at most 20", inFlight())
		}
	})
}

// A changed throttle replaces the consumer, so the waiting jobs belong to two consumers when adaptive
// prefetch lowers the watermarks.
func TestALowerPrefetchRequeuesTheJobsOfEarlierConsumers(t *testing.T) {
	withThrottle(t, 1, Throttle{Running: 2}, time.Millisecond, func(f *throttled) {
		p := f.pool("short")
		p.Rise = 300
		f.check(f.systems[0].AddPool(f.Context(), p))
		synctest.Wait()
		f.put("short", "a", 1500)
		f.after(500*time.Millisecond, "a", 500)
		f.mu.Lock()
		f.takes, f.limit = time.Second, Throttle{Running: 6}
		f.mu.Unlock()
		wait(27 * time.Second)
		f.check(f.systems[0].Fleet().SetThrottles(map[string]Throttle{"api": f.limit}))
		wait(3 * time.Second) // the watermarks are lowered after idleChecks seconds
		if got := f.systems[0].Stats()[1].InFlight; got > 30 {
			t.Errorf("got %d jobs in flight, want at most 6 running ones and a prefetch of 24", got)
		}
	})
}

func TestWrongThrottles(t *testing.T) {
	for want, all := range map[string]map[string]Throttle{
		"not among Options.Throttles": nil,
		"limits nothing":              {"api": {}},
		"from 0 to":                   {"api": {Rate: -1}},
		"set Fair":                    {"api": {Running: 1, Per: "task"}},
	} {
		_, err := New(Options{Dialer: &firehose{}, Throttles: all, Pools: []Pool{withQueue(Pool{Throttle: "api", Mux: naps(0)})}})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

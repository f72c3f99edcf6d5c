package actors

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/outbox"
	"github.com/magne-actors/magne-actors/internal/spool"
	"github.com/magne-actors/magne-actors/internal/test/fakebroker"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

// burst starts a System with the pool and another one, `b`, until their queues are
// empty.
func burst(t *testing.T, a, b Pool, change ...func(*Options)) *rig {
	t.Helper()
	var r *rig
	started := make(chan struct{})
	r = start(t, a, func(o *Options) {
		o.Pools = append(o.Pools, b)
		o.Burst = func(_ context.Context, queue string) (int, error) {
			<-started
			return r.broker.Len(queue), nil
		}
		for _, f := range change {
			f(o)
		}
	})
	defer close(started)
	r.put(20, "nap")
	for range 3 {
		r.broker.Put("b", broker.Publication{Body: []byte(`{"task":"nap"}`)})
	}
	return r
}

func napsIn(queue string) Pool {
	return withQueue(Pool{Name: queue, Queue: broker.Queue{Name: queue, Dead: &broker.Queue{Name: "dead"}}, Mux: naps(time.Second)})
}

func TestBurstOutlivesRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := burst(t, Pool{Name: "a", Workers: 2, Mux: naps(time.Second)}, napsIn("b"))
		for _, id := range []string{"pools", "broker", "router:a"} {
			wait(1500 * time.Millisecond)
			r.expect(r.system.Restart(t.Context(), id))
		}
		wait(5 * time.Second)
		r.expect(r.system.Restart(t.Context(), "pools")) // b has nothing to do any more
		r.expect(<-r.result)
		if n := r.broker.Len("work") + r.broker.Len("b"); n != 0 || r.broker.Acked() != 23 {
			t.Errorf("%d left, %d acked, want all 23", n, r.broker.Acked())
		}
	})
}

// A burst keeps a retry in the process. If the retry waited on the broker, the queue would seem empty.
func TestBurstWaitsForRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		retry := Retry{Backoff: supervisor.Backoff{Initial: time.Minute, Max: time.Minute}}
		r := burst(t, Pool{Name: "a", Workers: 2, Retry: retry, Mux: handlers(map[string]task.HandlerFunc{"nap": func(_ context.Context, m *task.Message) error {
			if m.Attempt == 1 {
				return errors.New("not yet")
			}
			return nil
		}})}, napsIn("b"))
		r.expect(<-r.result)
		if n := r.broker.Len("work") + r.broker.Delayed(); n != 0 || r.broker.Acked() != 43 {
			t.Errorf("%d left, %d acked, want each of 20 acked for both of its runs and the 3 of b", n, r.broker.Acked())
		}
	})
}

func TestBurstWithAPoolThatGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		sick := napsIn("b")
		sick.OnPanic = CrashWorker
		sick.Retry = Retry{MaxAttempts: 1000, Backoff: supervisor.Backoff{Initial: time.Millisecond, Max: time.Millisecond}}
		sick.Supervise = &supervisor.Spec{Intensity: 1, Period: time.Hour}
		sick.Mux = handlers(map[string]task.HandlerFunc{"nap": func(context.Context, *task.Message) error { panic("sick") }})
		r := burst(t, Pool{Name: "a", Workers: 2, Mux: naps(time.Second)}, sick)
		err := <-r.result
		if _, ok := errors.AsType[*supervisor.ExhaustedError](err); !ok {
			t.Errorf("got %v, want that a pool gave up", err)
		}
		if r.broker.Acked() < 20 || r.broker.Len("b") != 3 {
			t.Errorf("%d acked, want the 20 of a; %d in the queue of b, want 3", r.broker.Acked(), r.broker.Len("b"))
		}
		if took := time.Since(begin); took > 20*time.Second {
			t.Errorf("it took %v: something was waited for that does not come", took)
		}
	})
}

// refusing is a session that refuses to create consumers.
type refusing struct{ broker.Session }

func (refusing) Consume(context.Context, broker.Source) (broker.Consumer, error) {
	return nil, fmt.Errorf("%w: 406 PRECONDITION_FAILED", broker.ErrTopology)
}

func TestBurstThatCannotBegin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := burst(t, Pool{Name: "a", Mux: naps(time.Second)}, napsIn("b"), func(o *Options) {
			o.Dialer = wrapDialer{o.Dialer, func(s broker.Session) broker.Session { return refusing{s} }}
		})
		r.system.relays.Store(outbox.New(outbox.Options{}), nil) // it never catches up, but no pool could run its jobs
		begin := time.Now()
		if err := <-r.result; err == nil || !strings.Contains(err.Error(), `its queue "work" cannot be consumed`) || time.Since(begin) > time.Minute {
			t.Errorf("got %v after %v", err, time.Since(begin))
		}
	})
}

// passingBurst starts a burst with one job. Its task calls each, and sends a job to the other of two pools,
// until ten have run. wantAll waits for the end of the burst and checks that.
func passingBurst(t *testing.T, each func(context.Context), change func(*Options)) (r *rig, wantAll func()) {
	t.Helper()
	const jobs = 10
	var runs atomic.Int64
	b := napsIn("b")
	b.Mux = handlers(map[string]task.HandlerFunc{"pass": func(ctx context.Context, m *task.Message) (err error) {
		each(ctx)
		if runs.Add(1) < jobs {
			_, err = task.Send(ctx, task.Job{Queue: map[string]string{"work": "b", "b": "work"}[m.Queue], Name: "pass"})
		}
		return err
	}})
	r = start(t, Pool{Name: "a", Mux: b.Mux}, func(o *Options) {
		queues := o.Dialer.(*fakebroker.Broker)
		o.Pools = append(o.Pools, b)
		o.Burst = func(_ context.Context, queue string) (int, error) { return queues.Len(queue), nil }
		change(o)
	})
	r.put(1, "pass")
	return r, func() {
		t.Helper()
		if err := <-r.result; err != nil || runs.Load() != jobs {
			t.Errorf("got %v after %d jobs, want nil after %d", err, runs.Load(), jobs)
		}
	}
}

// slowPublisher is a session whose messages take a second to reach the broker. It has no queue "missing".
type slowPublisher struct{ broker.Session }

func (s slowPublisher) Publish(ctx context.Context, p *broker.Publication, done func(error)) error {
	if p.RoutingKey == "missing" {
		done(broker.ErrUnroutable)
		return nil
	}
	wait(time.Second)
	return gated(s).Publish(ctx, p, done)
}

func publishSlowly(o *Options) {
	o.Dialer = wrapDialer{o.Dialer, func(s broker.Session) broker.Session { return slowPublisher{s} }}
}

func TestBurstRunsJobsThatPassBetweenPools(t *testing.T) {
	for name, each := range map[string]func(context.Context){
		"quick": func(context.Context) {},
		"slow":  func(context.Context) { wait(time.Minute) },
		"acked early": func(ctx context.Context) {
			task.Settle(ctx)
			wait(time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, wantAll := passingBurst(t, each, publishSlowly)
				wantAll()
			})
		})
	}
}

func TestBurstNoticesJobsThatRunBetweenTwoChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, wantAll := passingBurst(t, func(context.Context) {}, func(*Options) {})
		wait(emptyEvery / 2)
		for range 20 {
			r.broker.Put("b", broker.Publication{Body: []byte(`{"task":"unknown"}`)})
			wait(emptyEvery)
		}
		wantAll()
		if n := r.broker.Len("b"); n != 0 {
			t.Errorf("got %d jobs left, want none", n)
		}
	})
}

func TestBurstWaitsForAPausedPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, wantAll := passingBurst(t, func(context.Context) { wait(time.Second) }, func(o *Options) {
			o.Burst = func(context.Context, string) (int, error) { return 0, nil } // only the pause prolongs the burst
		})
		r.expect(r.system.Pause(t.Context(), "b"))
		wait(time.Minute)
		r.expect(r.system.Resume(t.Context(), "b"))
		wantAll()
	})
}

func TestBurstWaitsForAChangeOfPools(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, wantAll := passingBurst(t, func(context.Context) {}, func(*Options) {})
		r.system.changes <- struct{}{}
		wait(time.Minute)
		if len(r.result) > 0 {
			t.Error("the burst has ended during the change")
		}
		<-r.system.changes
		wantAll()
	})
}

func TestBurstRunsTheJobsInTheSpool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := spool.Open(spool.Options{Dir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		for _, queue := range []string{"work", "missing"} {
			s.Put(&broker.Publication{RoutingKey: queue, Body: []byte(`{"task":"nap"}`)}, func(release func(bool), _ error) { release(true) })
		}
		r := start(t, Pool{Mux: naps(time.Second)}, publishSlowly, func(o *Options) {
			o.Spool = s
			o.Burst = func(context.Context, string) (int, error) { return 0, nil }
		})
		r.expect(<-r.result)
		if acked, left := r.broker.Acked(), s.Stats().Messages; acked != 1 || left != 1 {
			t.Errorf("got %d jobs acked and %d in the spool, want 1 and the one without a queue", acked, left)
		}
	})
}

func TestBurstLeavesTheSpoolWhilePublishersAreBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := spool.Open(spool.Options{Dir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		r, _ := passingBurst(t, func(context.Context) { wait(time.Second) }, func(o *Options) {
			o.Dialer = gate{o.Dialer}
			o.Spool = s
		})
		r.broker.Block("low on memory")
		r.expect(<-r.result)
		if left := s.Stats().Messages; left != 1 {
			t.Errorf("got %d messages in the spool, want the child job", left)
		}
	})
}

func TestBurstWaitsUntilTheBrokerReportsAnEmptyQueue(t *testing.T) {
	for ready, err := range map[int]error{1: nil, 0: errors.New("no answer")} {
		synctest.Test(t, func(t *testing.T) {
			emptyAt := time.Now().Add(time.Minute)
			r := start(t, Pool{Mux: naps(time.Second)}, func(o *Options) {
				o.Burst = func(context.Context, string) (int, error) {
					if time.Now().Before(emptyAt) {
						return ready, err
					}
					return 0, nil
				}
			})
			r.expect(<-r.result)
			if early := time.Until(emptyAt); early > 0 {
				t.Errorf("%d ready, error %v: the burst has ended %v too early", ready, err, early)
			}
		})
	}
}

func TestBurstWaitsForAFailingOutboxOnlyForAWhile(t *testing.T) {
	idle := time.Now()
	for waited, want := range map[time.Duration]time.Time{2 * time.Second: idle, burstPatience + time.Second: {}} {
		if got := outboxCutoff(idle, idle.Add(waited)); !got.Equal(want) {
			t.Errorf("after %v: got %v, want %v", waited, got, want)
		}
	}
}

package actors

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/supervisor"
)

// declaring counts the declarations of queue "sick", of which the first one fails.
type declaring struct {
	broker.Session
	tried, done *atomic.Int64
}

func (s declaring) Declare(ctx context.Context, q broker.Queue) error {
	if q.Name == "sick" && s.tried.Add(1) == 1 {
		return errors.New("not now")
	}
	err := s.Session.Declare(ctx, q)
	if q.Name == "sick" && err == nil {
		s.done.Add(1)
	}
	return err
}

// A pool declares its queue even if its workers have never started, so that published jobs are not unroutable.
// It does so on each session, and also when it is parked.
func TestAPoolWithoutWorkersHasAQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tried, done atomic.Int64
		var ill atomic.Bool
		ill.Store(true)
		r := start(t, Pool{Name: "other", Mux: naps(time.Second)}, func(o *Options) {
			o.Dialer = wrapDialer{o.Dialer, func(s broker.Session) broker.Session { return declaring{s, &tried, &done} }}
		})
		sick := withQueue(Pool{
			Name: "sick", Queue: broker.Queue{Name: "sick"}, Mux: naps(time.Second),
			Supervise: &supervisor.Spec{Strategy: supervisor.Dynamic, Intensity: 2, Period: time.Minute, OnExhausted: supervisor.Park, Backoff: supervisor.Backoff{Initial: time.Second}},
		})
		r.adopt(sick, func(w *worker) actorFunc {
			return func(ctx actor.Context) {
				if _, ok := ctx.Message().(*actor.Started); ok && ill.Load() {
					panic(errors.New("it does not start"))
				}
				w.Receive(ctx)
			}
		})
		r.until("it is declared", func() bool { return done.Load() == 1 })
		r.until("it is parked", func() bool { return r.stats2("sick").Parked })
		wait(time.Minute)
		if n := done.Load(); n != 1 || r.broker.Consumers("sick") != 0 {
			t.Errorf("declared %d times, %d consumers; want once and none", n, r.broker.Consumers("sick"))
		}
		if n := find(r.system.Tree(), "router:sick"); n.State != "suspended" {
			t.Errorf("the router is %s", n.State)
		}
		r.broker.CutSessions() // the next broker may know nothing of the queue
		r.until("it is declared again", func() bool { return done.Load() == 2 })
		ill.Store(false)
		r.expect(r.system.Restart(t.Context(), "pool:sick"))
		r.until("it is consumed", func() bool { return r.broker.Consumers("sick") == 1 })
		r.expect(r.finish())
	})
}

// slowConsume holds back the result of each Consume until release is closed.
type slowConsume struct {
	broker.Session
	calls   *atomic.Int64
	release <-chan struct{}
}

func (s slowConsume) Consume(ctx context.Context, src broker.Source) (broker.Consumer, error) {
	c, err := s.Session.Consume(ctx, src)
	s.calls.Add(1)
	<-s.release
	return c, err
}

// Abandoning a subscription returns its deliveries to the queue, which can count towards their
// delivery limit. So it is abandoned only if it is out of date.
func TestChangesWhileSubscribing(t *testing.T) {
	for name, c := range map[string]struct {
		change func(r *rig) error
		want   int64
	}{
		"nothing changes":     {func(r *rig) error { return r.system.applyIntake(r.t.Context(), r.system.pools.all()[0]) }, 1},
		"the prefetch count":  {func(r *rig) error { return r.system.Limit(r.t.Context(), "p", 4, 2) }, 2},
		"the session is lost": {func(r *rig) error { r.broker.CutSessions(); return nil }, 2},
		"a pause and a resume": {func(r *rig) error {
			return errors.Join(r.system.Pause(r.t.Context(), "p"), r.system.Resume(r.t.Context(), "p"))
		}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var calls atomic.Int64
				release := make(chan struct{})
				r := start(t, Pool{Name: "p", Mux: naps(time.Second)}, func(o *Options) {
					o.Dialer = wrapDialer{o.Dialer, func(s broker.Session) broker.Session { return slowConsume{s, &calls, release} }}
				})
				r.until("it subscribes", func() bool { return calls.Load() > 0 })
				wait(time.Second)
				r.put(3, "nap")
				r.expect(c.change(r))
				wait(5 * time.Second)
				if got := calls.Load(); got != c.want {
					t.Errorf("before the broker has answered: got %d subscriptions, want %d", got, c.want)
				}
				close(release)
				r.until("all are acked", func() bool { return r.broker.Acked() == 3 })
				if got := calls.Load(); got != c.want {
					t.Errorf("got %d subscriptions, want %d", got, c.want)
				}
				r.expect(r.finish())
			})
		})
	}
}

// On a busy machine, each answer can take longer than the interval at which a request is repeated.
func TestPauseWithSlowAnswersAndLostRequests(t *testing.T) {
	const delay = 3 * askAgain / 2
	for _, lost := range []int{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			r := start(t, Pool{Name: "p", Mux: naps(time.Second)})
			var system atomic.Pointer[actor.ActorSystem]
			r.adopt(withQueue(Pool{Name: "other", Queue: broker.Queue{Name: "other"}, Mux: naps(time.Second)}), func(w *worker) actorFunc {
				return func(ctx actor.Context) {
					system.Store(ctx.ActorSystem())
					w.Receive(ctx)
				}
			})
			r.until("both pools consume", func() bool { return r.stats().Consuming && r.stats2("other").Consuming })
			root := system.Load().Root
			direct := r.system.broker.pid.Load()
			requests := 0
			slow := root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
				if m, ok := ctx.Message().(*intakeChanged); ok {
					requests++
					if requests > lost {
						time.AfterFunc(delay, func() { root.Send(direct, m) })
					}
				}
			}))
			r.system.broker.pid.Store(slow)

			began := time.Now()
			err := r.system.Pause(t.Context(), "p")
			if took, want := time.Since(began), time.Duration(lost)*askAgain+delay; err != nil || took != want {
				t.Errorf("%d requests lost: got %v after %v, want nil after %v", lost, err, took, want)
			}
			if r.stats().Consuming {
				t.Errorf("%d requests lost: the paused pool still consumes", lost)
			}
			wait(delay) // the later answers must not block or crash an actor
			r.system.broker.pid.Store(direct)
			r.expect(r.system.Resume(t.Context(), "p"))
			r.expect(r.finish())
		})
	}
}

// missing says that publications reach no queue, as RabbitMQ does when the dead-letter
// queue was deleted, until the queue is declared again.
type missing struct {
	broker.Session
	gone *atomic.Bool
	told *atomic.Int64
}

func (s missing) Publish(ctx context.Context, p *broker.Publication, done func(error)) error {
	if s.gone.Load() {
		s.told.Add(1)
		done(broker.ErrUnroutable)
		return nil
	}
	return s.Session.Publish(ctx, p, done)
}

func (s missing) Declare(ctx context.Context, q broker.Queue) error {
	s.gone.Store(false)
	return s.Session.Declare(ctx, q)
}

// A dead-letter queue that somebody deletes is declared again when the first dead letter
// comes back; none is lost.
func TestADeletedDeadLetterQueueIsDeclaredAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var gone atomic.Bool
		var told atomic.Int64
		r := start(t, Pool{Mux: naps(time.Second)}, func(o *Options) {
			o.Dialer = wrapDialer{o.Dialer, func(s broker.Session) broker.Session { return missing{s, &gone, &told} }}
		})
		gone.Store(true)
		r.put(10, "unknown")
		r.until("the dead letters are there", func() bool { return len(r.broker.Ready("dead")) == 10 })
		if told.Load() == 0 {
			t.Error("none came back")
		}
		r.finish()
	})
}

// A consumer that the broker has forgotten is replaced, and the new one gets the waiting messages. The pause
// before the next replacement grows while nothing is delivered. Running jobs are settled on their original
// channel.
func TestAStarvingConsumerIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Pool{Slots: 20, High: 20, Mux: naps(10 * time.Second)})
		tag := func() string { return find(r.system.Tree(), "router:work").Consumer.Tag }
		replaced := func(old string) {
			t.Helper()
			r.system.Probed("work", time.Now(), "5 messages wait", true)
			r.until("there is another consumer", func() bool { return tag() != old && tag() != "" })
		}
		kept := func() {
			t.Helper()
			before := tag()
			r.system.Probed("work", time.Now(), "5 messages wait", true)
			wait(time.Millisecond)
			if tag() != before {
				t.Error("the consumer was given up at once, too")
			}
		}
		r.put(2, "nap")
		wait(time.Second)
		for rest := replaceRest; rest <= 8*replaceRest; rest *= 2 {
			replaced(tag())
			wait(rest - time.Second)
			kept()
			wait(time.Second)
		}
		replaced(tag())
		wait(time.Millisecond) // the next deliveries must be later than the loss
		r.put(5, "nap")
		wait(replaceRest)
		replaced(tag())
		r.system.Probed("nobody", time.Now(), "", true)
		r.until("all is done", func() bool { return r.broker.Acked() == 7 })
		if n := r.system.Stats()[0].Lost; n != 0 {
			t.Errorf("%d deliveries were lost with their consumers", n)
		}
		r.finish()
	})
}

package actors

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/credit"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/fleet/throttle"
	"github.com/magne-actors/magne-actors/task"
)

// lateCancels is a session whose consumers go on for a while after they are cancelled.
type lateCancels struct{ broker.Session }

func (s lateCancels) Consume(ctx context.Context, src broker.Source) (broker.Consumer, error) {
	c, err := s.Session.Consume(ctx, src)
	return lateCancel{c}, err
}

type lateCancel struct{ broker.Consumer }

func (c lateCancel) Cancel(ctx context.Context) error {
	wait(200 * time.Millisecond)
	return c.Consumer.Cancel(ctx)
}

// Settle takes a moment. Otherwise a message that is requeued in a loop would stop the test's clock.
func (c lateCancel) Settle(tag uint64, v broker.Verdict) error {
	wait(time.Millisecond)
	return c.Consumer.Settle(tag, v)
}

// TestAPauseDoesNotUseUpDeliveries: a quorum queue gives a message up that it has delivered 100 times.
func TestAPauseDoesNotUseUpDeliveries(t *testing.T) {
	for _, unheard := range []time.Duration{0, 200 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			mux := handlers(map[string]task.HandlerFunc{"t": func(context.Context, *task.Message) error { return nil }})
			r := start(t, Pool{Workers: 2, Mux: mux}, func(o *Options) {
				o.Dialer = wrapDialer{o.Dialer, func(s broker.Session) broker.Session { return lateCancels{s} }}
			})
			time.AfterFunc(time.Millisecond, func() { r.put(1, "t") })
			r.system.pools.all()[0].pausedByOperator.Store(true)
			wait(unheard) // by the broker actor
			r.expect(r.system.Pause(t.Context(), "work"))
			r.until("it is back in its queue", func() bool { return r.broker.Len("work") == 1 })
			if n := r.broker.Settled(broker.Requeue); n > 4 {
				t.Errorf("with the pause unheard for %v the message was given back %d times, want a few at most", unheard, n)
			}
			r.expect(r.finish())
		})
	}
}

// bufferedConsumer is a cancelled consumer that still has deliveries.
type bufferedConsumer struct {
	broker.Consumer
	buffer chan *broker.Delivery
}

func (c bufferedConsumer) Deliveries() <-chan *broker.Delivery { return c.buffer }

func TestAFullPoolKeepsBufferedDeliveriesOnlyIfItOrdersJobs(t *testing.T) {
	for running, want := range map[int]bool{1: true, 2: false} {
		holder := throttle.NewHolder("a", func() {})
		holder.Define(map[string]Throttle{"api": {Running: running}})
		p := new(pool)
		p.Store = true
		p.initFeatures()
		p.stop = new(shutdownState)
		p.limits.throttle = poolThrottle{pool: p, task: "t", gate: holder.Open("work", "api", func() {})}
		full := &generation{pool: p, watermark: credit.NewWatermark(1, 0)}
		full.watermark.Add()
		p.generation.Store(full)
		consumer := bufferedConsumer{buffer: make(chan *broker.Delivery, 1)}
		consumer.buffer <- new(broker.Delivery)
		close(consumer.buffer)

		(&pump{pool: p, from: &subscription{consumer: consumer, generation: full, opened: time.Now()}}).passOnBuffered()
		if got := p.health.arrived.Load() != 0; got != want {
			t.Errorf("with a limit of %d running jobs: got forwarded %v, want %v", running, got, want)
		}
	}
}

// stalledConsumer passes on the first three deliveries at once, and the others only when release is closed.
type stalledConsumer struct {
	broker.Consumer
	out chan *broker.Delivery
}

func (c stalledConsumer) Deliveries() <-chan *broker.Delivery { return c.out }

type stalledSession struct {
	broker.Session
	release chan struct{}
}

func (s stalledSession) Consume(ctx context.Context, src broker.Source) (broker.Consumer, error) {
	c, err := s.Session.Consume(ctx, src)
	if err != nil {
		return nil, err
	}
	out := make(chan *broker.Delivery, src.Credit)
	go func() {
		defer close(out)
		n := 0
		for d := range c.Deliveries() {
			n++
			if n > 3 {
				<-s.release
			}
			out <- d
		}
	}()
	return stalledConsumer{c, out}, nil
}

func TestLateDeliveriesRunUnlessAPauseHasRequeuedEarlierOnes(t *testing.T) {
	for name, c := range map[string]struct {
		limit, pause bool
		requeued     int
	}{
		"a pause":                          {pause: true, requeued: 4},
		"a new prefetch count":             {limit: true},
		"a new prefetch count and a pause": {limit: true, pause: true, requeued: 4},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				release := make(chan struct{})
				r := start(t, Pool{Slots: 1, High: 8, Low: 7, Mux: naps(time.Minute)}, func(o *Options) {
					o.Dialer = wrapDialer{o.Dialer, func(s broker.Session) broker.Session { return stalledSession{s, release} }}
				})
				r.put(5, "nap")
				wait(time.Second)
				if c.limit {
					r.expect(r.system.Limit(t.Context(), "work", 9, 8))
					synctest.Wait() // until the broker has the cancellation
				}
				if c.pause {
					r.expect(r.system.Pause(t.Context(), "work"))
					r.expect(r.system.Resume(t.Context(), "work"))
				}
				close(release)
				wait(6 * time.Minute)
				if got := r.broker.Settled(broker.Requeue); got != c.requeued || r.broker.Acked() != 5 {
					t.Errorf("got %d requeued and %d acked, want %d and 5", got, r.broker.Acked(), c.requeued)
				}
				r.expect(r.finish())
			})
		})
	}
}

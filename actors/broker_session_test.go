package actors

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/task"
)

// wrapDialer lets a test change a session.
type wrapDialer struct {
	broker.Dialer
	wrap func(broker.Session) broker.Session
}

func (d wrapDialer) Dial(ctx context.Context) (broker.Session, error) {
	s, err := d.Dialer.Dial(ctx)
	if err != nil {
		return nil, err
	}
	return d.wrap(s), nil
}

type blockedSession struct{ broker.Session }

// Publish blocks as amqp does while the broker has a memory or disk alarm.
func (s blockedSession) Publish(ctx context.Context, p *broker.Publication, done func(error)) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-s.Session.Done():
		return errors.New("lost")
	}
}

// An alarm blocks publishers, and then the consumer is lost (consumer_timeout).
func TestBlockedPublisherDoesNotBlockTheBrokerActor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Pool{Slots: 4, High: 4, Mux: handlers(map[string]task.HandlerFunc{"ok": sleeper(time.Millisecond)})}, func(o *Options) {
			o.Dialer = wrapDialer{o.Dialer, func(s broker.Session) broker.Session { return blockedSession{s} }}
		})
		r.put(4, "unknown") // all go to the dead-letter queue, which blocks
		wait(time.Second)
		for range 2 {
			r.broker.CutConsumers("work") // e.g. consumer_timeout after 30 min
			wait(time.Minute)
		}
		r.broker.CutSessions() // the pool must also notice the new connection
		wait(time.Hour)
		if r.broker.Consumers("work") == 0 {
			t.Error("nobody consumes any more, for ever")
		}
		begin := time.Now()
		r.system.Abort()
		<-r.result
		if took := time.Since(begin); took > 2*time.Second {
			t.Errorf("abort took %v", took)
		}
		wait(10 * time.Second) // lets the goroutines end that Run did not wait for
	})
}

type slowConsumerSession struct{ broker.Session }

func (s slowConsumerSession) Consume(ctx context.Context, src broker.Source) (broker.Consumer, error) {
	c, err := s.Session.Consume(ctx, src)
	if err != nil {
		return nil, err
	}
	return slowClose{c}, nil
}

type slowClose struct{ broker.Consumer }

// Close takes a while, as amqp's does: flush, cancel, grace.
func (c slowClose) Close(ctx context.Context) error {
	wait(2 * time.Second)
	return c.Consumer.Close(ctx)
}

// After a crash of the router, the old consumer may still deliver messages.
func TestOldConsumerDoesNotFeedTheNewRouter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cancelled atomic.Int64
		r := start(t, Pool{Slots: 2, High: 20, Retry: Retry{MaxAttempts: 1}, Mux: handlers(map[string]task.HandlerFunc{"nap": func(ctx context.Context, m *task.Message) error {
			if ctx.Err() != nil {
				cancelled.Add(1)
			}
			return sleeper(100*time.Millisecond)(ctx, m)
		}})}, func(o *Options) {
			o.Dialer = wrapDialer{o.Dialer, func(s broker.Session) broker.Session { return slowConsumerSession{s} }}
		})
		r.put(2, "nap")
		wait(50 * time.Millisecond)
		r.system.pools.all()[0].toRouter((*arrivals)(nil))
		wait(20 * time.Millisecond)
		r.put(10, "nap")
		wait(time.Minute)
		var reasons []any
		for _, d := range r.broker.Ready("dead") {
			reasons = append(reasons, d.Headers["x-reason"], d.Headers["x-error"])
		}
		if cancelled.Load() > 0 || len(reasons) > 0 {
			t.Errorf("%d tasks began with a cancelled context, dead letters: %v", cancelled.Load(), reasons)
		}
		r.finish()
	})
}

// Credentials that have worked may work again. That also holds after a restart of the broker actor.
func TestRefusedLoginIsRetriedAfterASuccessfulOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Pool{Mux: handlers(map[string]task.HandlerFunc{"ok": sleeper(0)})})
		r.broker.Deny(broker.ErrDenied)
		r.broker.CutSessions()
		wait(time.Minute)
		r.system.tellBroker(&crashed{errors.New("boom")})
		wait(time.Minute)
		r.broker.Deny(nil)
		r.put(1, "ok")
		r.until("it is acked", func() bool { return r.broker.Acked() == 1 })
		r.finish()
	})
}

// endingSession has ended its consumers, but is not done yet.
type endingSession struct{ broker.Session }

func (endingSession) Done() <-chan struct{} { return nil }

func TestALostConnectionIsNotReportedAsAClosedChannel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Pool{Slots: 1, High: 1, Mux: handlers(map[string]task.HandlerFunc{"ok": sleeper(0)})}, func(o *Options) {
			o.Dialer = wrapDialer{o.Dialer, func(s broker.Session) broker.Session { return endingSession{s} }}
		})
		wait(time.Second)
		r.broker.CutSessionsFor(&broker.ReplyError{Code: 320, Text: "CONNECTION_FORCED"})
		synctest.Wait()
		if got := r.system.Stats()[0].Liveness.State; got != LiveConnecting {
			t.Errorf("got the state %s, want %s", got, LiveConnecting)
		}
		r.system.Abort()
		<-r.result
	})
}

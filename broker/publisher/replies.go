package publisher

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/magne-actors/magne-actors/broker"
)

const (
	// replyPrefix is the name prefix of reply queues.
	replyPrefix = "magne.v1.reply."
	// replyExpires is how long the broker keeps a reply queue that has no consumer. It is longer than
	// the longest reconnect backoff.
	replyExpires = time.Minute
	// replyCredit is the prefetch count of the reply consumer.
	replyCredit = 100
)

// replies consumes the Publisher's reply queue and passes each reply to the waiting call. The first
// call creates the queue. The queue survives a lost session, so replies that arrive during a
// reconnect are kept.
type replies struct {
	*readiness // ready once the queue has been declared for the first time
	queue      string
	log        *slog.Logger
	once       sync.Once
	wanted     chan struct{} // closed by the first call
	called     chan struct{} // capacity 1; each call sends without blocking

	mu      sync.Mutex
	waiting map[string]chan *broker.Delivery // by correlation id
}

func newReplies(log *slog.Logger) *replies {
	return &replies{
		readiness: newReadiness(), queue: replyPrefix + uuid.NewString(), log: log,
		wanted: make(chan struct{}), called: make(chan struct{}, 1), waiting: map[string]chan *broker.Delivery{},
	}
}

// want makes serve declare and consume the reply queue, on this and all later sessions.
func (r *replies) want() {
	r.once.Do(func() { close(r.wanted) })
	select {
	case r.called <- struct{}{}:
	default:
	}
}

// expect registers a correlation id. It returns the channel that receives the reply, and a function
// that removes the registration.
func (r *replies) expect(id string) (answer <-chan *broker.Delivery, forget func()) {
	c := make(chan *broker.Delivery, 1)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiting[id] = c
	return c, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.waiting, id)
	}
}

// serve waits for the first call, and then consumes replies from s until ctx ends.
func (r *replies) serve(ctx context.Context, s broker.Session) {
	select {
	case <-r.wanted:
	case <-ctx.Done():
		return
	}
	for again := DefaultMinBackoff; ctx.Err() == nil; again = min(2*again, DefaultMaxBackoff) {
		err := r.consume(ctx, s)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, broker.ErrForbidden) && !r.ready.Load() {
			r.refuseUntilNextCall(ctx, err)
			continue
		}
		r.finishAttempt(err)
		r.log.Warn("cannot consume the reply queue for calls, retrying", "queue", r.queue, "err", cmp.Or(err, errors.New("the broker has ended the consumer")), "again_in", again)
		select {
		case <-time.After(again):
		case <-ctx.Done():
		}
	}
}

// refuseUntilNextCall ends the waiting calls with err, and blocks until there is another one. A user who only sends jobs
// needs no permission for reply queues, so retries would only fill the logs of this program and of the broker.
func (r *replies) refuseUntilNextCall(ctx context.Context, err error) {
	select {
	case <-r.called:
	default:
	}
	r.finishAttempt(err)
	select {
	case <-r.called:
	case <-ctx.Done():
	}
}

// consume declares the reply queue and dispatches replies until the consumer or ctx ends. It returns
// the cause.
func (r *replies) consume(ctx context.Context, s broker.Session) error {
	c, err := s.Consume(ctx, broker.Source{Credit: replyCredit, Queue: broker.Queue{
		Name: r.queue, Durable: true,
		Args: map[string]any{"x-queue-type": "classic", "x-expires": replyExpires.Milliseconds()},
	}})
	if err != nil {
		return err
	}
	r.ready.Store(true)
	r.finishAttempt(nil)
	for {
		select {
		case d, ok := <-c.Deliveries():
			if !ok {
				return c.Err()
			}
			r.deliver(d)
			_ = c.Settle(d.Tag, broker.Ack) // if this fails, the reply is redelivered and then dropped
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// deliver passes a reply to the call that is waiting for it, or drops it if there is none.
func (r *replies) deliver(d *broker.Delivery) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := r.waiting[d.CorrelationID]; c != nil {
		delete(r.waiting, d.CorrelationID)
		c <- d
	}
}

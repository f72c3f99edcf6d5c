package amqp

import (
	"context"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

// This file implements Source.Ordered. A quorum queue redelivers messages in the order in which they
// returned, and RabbitMQ itself returns a delivery that is in transit when its consumer is cancelled.
// That delivery would get ahead of the older ones that the client requeues afterwards. Each settlement
// causes a new delivery, so an ordered consumer stops sending settlements, waits for the deliveries in
// transit, and only then cancels.

const (
	// cancelExpected is how long a Requeue holds back settlements if no cancellation follows.
	cancelExpected = time.Second
	// refillTimeout limits the wait for deliveries in transit. They may never come, for example if
	// another consumer has become the single active one.
	refillTimeout = 3 * time.Second
	// cancelHold limits how long a cancellation holds back settlements if the broker does not reply.
	cancelHold = refillTimeout + time.Second
)

// expectCancelLocked holds back the settlements of an ordered consumer after a Requeue. A pool that
// pauses or stops may requeue its waiting jobs just before it cancels its consumer.
func (s *settler) expectCancelLocked() {
	if s.ordered && !s.heldLocked() {
		s.heldUntil = time.Now().Add(cancelExpected)
	}
}

func (s *settler) heldLocked() bool { return s.ordered && time.Now().Before(s.heldUntil) }

// release sends the settlements that were held back. A cancelled consumer needs to hold no more.
func (s *settler) release() {
	s.mu.Lock()
	s.ordered = false
	s.mu.Unlock()
	s.signal()
}

// awaitDeliveries holds back the settlements of an ordered consumer. It then blocks until no delivery
// can be in transit, because the prefetch count is used up or the queue is empty.
func (c *consumer) awaitDeliveries(ctx context.Context) {
	s := c.settler
	l := c.channels[0]
	s.mu.Lock()
	ordered := s.ordered
	s.heldUntil = time.Now().Add(cancelHold)
	s.mu.Unlock()
	if !ordered || l.last.Load() == 0 { // the second is usually a standby of a single active consumer
		return
	}
	ctx, cancel := context.WithTimeout(ctx, refillTimeout)
	defer cancel()
	if s.flush(ctx) != nil { // afterwards no settlement is being written
		return
	}
	for l.last.Load()-s.written.Load() < uint64(l.prefetch) && !l.ended.Load() && c.hasBacklog(ctx) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// hasBacklog reports whether the queue has ready messages, and false if the broker does not say. It
// asks on a new channel, because a refusal closes the channel.
func (c *consumer) hasBacklog(ctx context.Context) bool {
	var q amqp091.Queue
	err := c.callWithContext(ctx, func() error {
		return declaration{s: c.s}.step(newOperation(needsConfigure, "count the messages"), func(ch *amqp091.Channel) (err error) {
			q, err = ch.QueueDeclarePassive(c.queue, false, false, false, false, nil)
			return err
		})
	})
	return err == nil && q.Messages > 0
}

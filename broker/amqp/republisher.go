package amqp

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/magne-actors/magne-actors/broker"
)

// republisher holds the state of the goroutine that replaces a consumer's requeued deliveries with
// copies. It is guarded by the settler's mutex, which each settlement takes anyway.
type republisher struct {
	onFailure func(n int, err error)
	limit     int

	unsettled map[uint64]*broker.Delivery // deliveries that may need a copy, by Tag
	requeued  []*broker.Delivery          // deliveries waiting to be republished

	wake    chan struct{}      // capacity 1; Settle sends; never closed
	flushes chan chan struct{} // flush requests; the goroutine closes each when it is done
}

func newRepublisher(r *broker.Republish) *republisher {
	if r == nil {
		return nil
	}
	onFailure := r.Failed
	if onFailure == nil {
		onFailure = func(int, error) {}
	}
	return &republisher{
		onFailure: onFailure, limit: r.Limit, unsettled: map[uint64]*broker.Delivery{},
		wake: make(chan struct{}, 1), flushes: make(chan chan struct{}),
	}
}

// lowestLimit is the lowest delivery limit that allows a return.
const lowestLimit = 1

// AssumeLowestLimit makes the consumer requeue a message in place only once, whatever [broker.Republish] says.
// It also applies to the deliveries that are already unsettled.
func (c *consumer) AssumeLowestLimit() {
	if r := c.settler.republisher; r != nil {
		c.settler.mu.Lock()
		defer c.settler.mu.Unlock()
		r.limit = lowestLimit
	}
}

// needsCopy reports whether d must not be requeued in place in a queue with that delivery limit.
func needsCopy(d *broker.Delivery, limit int) bool {
	_, suspect := d.Headers[broker.HeaderSuspect]
	return suspect || d.NearLimit(limit)
}

// track restores the route of a new delivery, and remembers the delivery if requeueing it may need
// a copy.
func (s *settler) track(d *broker.Delivery) {
	d.RestoreRoute()
	if needsCopy(d, lowestLimit) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.republisher.unsettled[d.Tag] = d
	}
}

// intercept takes over a Requeue of a tracked delivery, and reports whether it did.
func (r *republisher) intercept(x settlement) bool {
	if r == nil || len(r.unsettled) == 0 {
		return false
	}
	tag := uint64(x.channel)<<channelShift | x.tag
	d := r.unsettled[tag]
	delete(r.unsettled, tag)
	if d == nil || x.verdict != broker.Requeue || !needsCopy(d, r.limit) {
		return false
	}
	r.requeued = append(r.requeued, d)
	select {
	case r.wake <- struct{}{}:
	default:
	}
	return true
}

// runRepublisher republishes requeued deliveries until the consumer ends.
func (c *consumer) runRepublisher() {
	s := c.settler
	r := c.settler.republisher
	for alive := true; alive; {
		var flush chan struct{}
		select {
		case <-r.wake:
		case flush = <-r.flushes:
		case <-c.done:
			alive = false
		}
		s.mu.Lock()
		list := r.requeued
		r.requeued = nil
		s.mu.Unlock()
		s.resume(c.republish(c.ctx, list))
		if flush != nil {
			close(flush)
		}
	}
}

// republish publishes copies and returns the settlements for the originals: Ack if the copy was
// confirmed, and Requeue otherwise.
func (c *consumer) republish(ctx context.Context, list []*broker.Delivery) []settlement {
	var (
		result []settlement
		held   []*broker.Delivery
	)
	for _, d := range list {
		// The broker has already requeued the deliveries of a channel that has ended.
		if x := settlementOf(d.Tag, broker.Requeue); c.isDead() || c.channels[x.channel].ended.Load() {
			result = append(result, x)
		} else {
			held = append(held, d)
		}
	}
	if len(held) == 0 {
		return result
	}
	var (
		failed int
		first  error
	)
	for i, err := range c.s.republish(ctx, held) {
		verdict := broker.Ack
		if err != nil {
			verdict = broker.Requeue
			failed = failed + 1
			first = cmp.Or(first, err)
		}
		result = append(result, settlementOf(held[i].Tag, verdict))
	}
	if failed > 0 {
		c.settler.republisher.onFailure(failed, first)
	}
	return result
}

// flush waits until all earlier settlements have been republished, if needed, and written.
func (c *consumer) flush(ctx context.Context) error {
	if r := c.settler.republisher; r != nil {
		if err := awaitFlush(ctx, r.flushes, c.done); err != nil {
			return err
		}
	}
	return c.settler.flush(ctx)
}

// takeTracked removes and returns the unsettled deliveries that must not be requeued in place, in
// delivery order. The settler must already be stopped.
func (s *settler) takeTracked() []*broker.Delivery {
	if s.republisher == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.republisher
	defer clear(r.unsettled)
	maps.DeleteFunc(r.unsettled, func(_ uint64, d *broker.Delivery) bool { return !needsCopy(d, r.limit) })
	return slices.SortedFunc(maps.Values(r.unsettled), func(a, b *broker.Delivery) int { return cmp.Compare(a.Tag, b.Tag) })
}

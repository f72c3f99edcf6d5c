package engine

import (
	"cmp"
	"slices"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// outcome is how a client settles a delivery.
type outcome uint8

const (
	accept outcome = iota
	requeue
	reject
)

// Ack acknowledges a delivery or, if multiple is true, all deliveries up to tag. An unknown tag gives
// 406 PRECONDITION_FAILED.
func (ch *Channel) Ack(tag uint64, multiple bool) error {
	return ch.settle(tag, multiple, accept)
}

// Nack rejects a delivery or, if multiple is true, all deliveries up to tag. If again is true, the
// messages are requeued. Otherwise they are dead-lettered or dropped.
func (ch *Channel) Nack(tag uint64, multiple, again bool) error {
	if again {
		return ch.settle(tag, multiple, requeue)
	}
	return ch.settle(tag, multiple, reject)
}

// Reject is Nack for a single delivery.
func (ch *Channel) Reject(tag uint64, again bool) error { return ch.Nack(tag, false, again) }

// Recover requeues all unacked deliveries. Like RabbitMQ, it fails with 540 NOT_IMPLEMENTED if again
// (the requeue flag) is false.
func (ch *Channel) Recover(again bool) error {
	if !again {
		return errorf(wire.CodeNotImplemented, "requeue=false")
	}
	return ch.settle(0, true, requeue)
}

func (ch *Channel) settle(tag uint64, multiple bool, how outcome) error {
	ch.mu.Lock()
	items, ok := ch.unacked.take(ch.scratch[:0], tag, multiple)
	for i := range items {
		if items[i].c != nil {
			ch.outstanding--
		}
	}
	ch.removed = ch.removed || ch.gotStored && how == accept
	var others, own []*consumer
	if ok && ch.limit > 0 {
		others, own = ch.takeWaiting(items)
	}
	ch.mu.Unlock()
	if !ok {
		return errorf(wire.CodePreconditionFailed, "unknown delivery tag %d", tag)
	}
	ch.e.wake(others) // first, or the settled queues would use up the freed prefetch slots
	ch.e.settle(items, how)
	ch.e.wake(own)
	ch.scratch = items
	if cap(items) > 4096 {
		ch.scratch = nil
	}
	clear(ch.scratch) // do not keep deleted queues alive through the buffer
	return nil
}

// settle applies an outcome to deliveries. It groups them by queue, so that each queue is locked
// once.
func (e *Engine) settle(items []unackedDelivery, how outcome) {
	if len(items) > 1 {
		slices.SortStableFunc(items, func(a, b unackedDelivery) int { return cmp.Compare(a.q.id, b.q.id) })
	}
	now := e.now()
	for len(items) > 0 {
		n := 1
		for n < len(items) && items[n].q == items[0].q {
			n++
		}
		items[0].q.settleAll(items[:n], how, now)
		items = items[n:]
	}
}

func (q *Queue) settleAll(items []unackedDelivery, how outcome, now int64) {
	q.mu.Lock()
	if !q.deleted {
		q.settle(items, how)
		q.process(now)
	}
	q.unlock()
}

func (q *Queue) settle(items []unackedDelivery, how outcome) {
	for i := range items {
		p := &items[i]
		ent := p.pq.at(p.seq)
		if p.c != nil {
			p.c.unacked--
			if p.c.isOversized(ent) {
				p.c.hasOversized = false
			}
			q.consumers.unblock(p.c)
		}
		switch how {
		case accept:
			q.finish(p.pq, p.seq, ent, stateGone)
		case reject:
			q.discard(p.pq, p.seq, ent, rejected)
		case requeue:
			n := ent.count() + 1
			ent.setCount(n)
			if q.settings.deliveryLimit >= 0 && int64(n) > q.settings.deliveryLimit {
				q.discard(p.pq, p.seq, ent, deliveryLimit)
			} else {
				q.requeue(p.pq, p.seq, ent)
				q.indexRequeued(p.pq, p.seq, ent)
			}
		}
	}
	if how == accept {
		q.e.acked.Add(uint64(len(items)))
	}
}

// closeChannel removes the consumers of a closed channel and requeues its unacked deliveries. It
// reports whether that deleted an auto-delete queue.
func (q *Queue) closeChannel(ch *Channel, items []unackedDelivery) (deleted bool) {
	q.mu.Lock()
	defer q.unlock()
	if q.deleted {
		return false
	}
	now := q.e.now()
	if q.consumers.removeAll(ch) {
		q.idleSince = now
		if q.autoDeleteIfUnused(now) {
			return true
		}
	}
	q.settle(items, requeue)
	q.process(now)
	return false
}

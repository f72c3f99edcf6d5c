package engine

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// Channel holds the consumers and unacked deliveries of an AMQP channel. Its methods are safe for
// concurrent use, except that those that carry out client requests, such as Ack, must all be called
// from one goroutine.
type Channel struct {
	e     *Engine
	owner *Owner
	out   Out

	mu          sync.Mutex
	closed      bool
	prefetch    int // prefetch count for consumers started from now on; 0 is unlimited
	limit       int // prefetch count shared by the whole channel; 0 is unlimited
	outstanding int // number of unacked deliveries to consumers, excluding Get
	nextTag     uint64
	unacked     unackedList
	consumers   map[string]*consumer
	replies     *consumer   // the most recent direct reply-to consumer
	waiting     []*consumer // consumers paused by the channel's prefetch limit or a full Out
	delivery    Delivery    // reused for every delivery

	gotStored bool // Get or Pick has delivered a stored message
	removed   bool // a delivery has been acked since

	scratch []unackedDelivery // buffer reused by settle, on the client's goroutine
}

// NewChannel returns a new channel for the connection o. The caller must close it.
func (e *Engine) NewChannel(o *Owner, out Out) *Channel {
	e.channels.Add(1)
	return &Channel{e: e, owner: o, out: out, nextTag: 1, consumers: make(map[string]*consumer)}
}

// Close cancels the channel's consumers and requeues its unacked deliveries in order. Further calls
// do nothing.
func (ch *Channel) Close() {
	ch.mu.Lock()
	if ch.closed {
		ch.mu.Unlock()
		return
	}
	ch.closed = true
	items := ch.unacked.takeAll(nil)
	consumers := ch.consumers
	ch.consumers = nil
	ch.waiting = nil
	ch.outstanding = 0
	ch.mu.Unlock()
	ch.e.channels.Add(-1)
	ch.e.consumers.Add(int64(-len(consumers)))

	slices.SortStableFunc(items, func(a, b unackedDelivery) int { return cmp.Compare(a.q.id, b.q.id) })
	var queues []*Queue
	for _, c := range consumers {
		queues = append(queues, c.q)
	}
	for _, p := range items {
		queues = append(queues, p.q)
	}
	slices.SortFunc(queues, func(a, b *Queue) int { return cmp.Compare(a.id, b.id) })
	for _, q := range slices.Compact(queues) {
		n := 0
		for n < len(items) && items[n].q == q {
			n++
		}
		if q.closeChannel(ch, items[:n]) {
			ch.e.unregisterQueue(q)
		}
		items = items[n:]
	}
}

// AwaitRemovals waits until the channel's acks are stored, if it has fetched stored messages with Get or Pick.
// Commands delete messages that way, and take the reply to channel.close as proof.
func (ch *Channel) AwaitRemovals() error {
	ch.mu.Lock()
	needed := ch.removed
	ch.mu.Unlock()
	if !needed {
		return nil
	}
	return storeError("cannot store the removal of messages, so a restart can undo it", ch.e.store.AwaitRemovals())
}

// Qos sets the prefetch count, the maximum number of unacked deliveries; 0 is unlimited. If global is
// true, the limit applies to the whole channel. Otherwise it applies to each consumer started from
// now on and, as in RabbitMQ, removes the channel's limit.
func (ch *Channel) Qos(count uint16, global bool) {
	ch.mu.Lock()
	if global {
		ch.limit = int(count)
	} else {
		ch.prefetch = int(count)
		ch.limit = 0
	}
	ch.mu.Unlock()
	ch.Resume()
}

// Resume restarts deliveries after Out.Writable has become true again. Like every method that can
// deliver, it must be called without holding the locks that Out's methods take.
func (ch *Channel) Resume() {
	ch.mu.Lock()
	waiting, _ := ch.takeWaiting(nil)
	ch.mu.Unlock()
	ch.e.wake(waiting)
}

// takeWaiting empties ch.waiting and returns its consumers, which the caller must wake. own holds
// those that consume from the queue of one of the items, and others holds the rest. The caller must
// hold ch.mu.
func (ch *Channel) takeWaiting(items []unackedDelivery) (others, own []*consumer) {
	for _, c := range ch.waiting {
		c.waiting = false
		if slices.ContainsFunc(items, func(p unackedDelivery) bool { return p.q == c.q }) {
			own = append(own, c)
		} else {
			others = append(others, c)
		}
	}
	ch.waiting = nil
	return others, own
}

// wake unblocks the consumers and delivers messages to them.
func (e *Engine) wake(consumers []*consumer) {
	for _, c := range consumers {
		c.q.wake(c, e.now())
	}
}

// wake unblocks a consumer and delivers the messages that it can now take.
func (q *Queue) wake(c *consumer, now int64) {
	q.mu.Lock()
	q.consumers.unblock(c)
	q.process(now)
	q.unlock()
}

type deliveryResult uint8

const (
	delivered deliveryResult = iota
	refused
	unreadable
)

// deliver sends a message to one of the channel's consumers. The caller must hold the queue's lock.
// If the channel cannot take the message, deliver adds the consumer to ch.waiting and returns
// refused. As in RabbitMQ, the channel's prefetch limit also pauses no-ack consumers, although their
// deliveries do not count towards it.
func (ch *Channel) deliver(c *consumer, h queuedMessage, now int64) deliveryResult {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if ch.closed || ch.limit > 0 && ch.outstanding >= ch.limit && c != ch.replies || !ch.out.Writable() {
		if !c.waiting && !ch.closed {
			c.waiting = true
			ch.waiting = append(ch.waiting, c)
		}
		return refused
	}
	d := &ch.delivery
	if !c.q.fill(d, h) {
		return unreadable
	}
	d.ConsumerTag = c.tag
	d.Tag = ch.nextTag
	d.Remaining = 0
	ch.nextTag++
	if !c.noAck {
		ch.outstanding++
		ch.unacked.add(unackedDelivery{tag: d.Tag, at: now, q: c.q, pq: h.pq, seq: h.seq, c: c})
	}
	ch.out.Deliver(d)
	*d = Delivery{}
	return delivered
}

// Overdue reports whether the oldest unacked delivery has exceeded the consumer timeout. The server
// then closes the channel with 406 PRECONDITION_FAILED.
func (ch *Channel) Overdue() (timeout time.Duration, late bool) {
	timeout = ch.e.options.ConsumerTimeout
	if timeout < 0 {
		return timeout, false
	}
	ch.mu.Lock()
	defer ch.mu.Unlock()
	oldest := ch.unacked.oldest()
	if oldest == nil {
		return timeout, false
	}
	exempt := oldest.c != nil && oldest.c.noTimeout
	return timeout, !exempt && ch.e.now()-oldest.at > timeout.Microseconds()
}

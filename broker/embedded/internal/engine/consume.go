package engine

import (
	"github.com/magne-actors/magne-actors/broker/embedded/internal/queueargs"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/routing"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// Consume starts a consumer. It calls started with the consumer tag after registering the consumer
// and before the first delivery. Like the methods of Out, started must not block or call the engine.
func (ch *Channel) Consume(s ConsumeSpec, started func(tag string)) error {
	ch.mu.Lock()
	_, used := ch.consumers[s.Tag]
	prefetch := ch.prefetch
	limited := ch.limit > 0
	ch.mu.Unlock()
	if used {
		return errorf(wire.CodeNotAllowed, "attempt to reuse consumer tag '%s'", s.Tag)
	}
	if s.Queue == directReplyTo {
		return ch.consumeReplies(s, started)
	}
	q, err := ch.e.queueFor(ch.owner, s.Queue)
	if err != nil {
		return err
	}
	args, err := queueargs.Consume(q.name, q.typeName(), s.Args)
	if err != nil {
		return err
	}
	if limited && q.settings.quorum {
		return errorf(wire.CodeNotImplemented, "%s does not support global qos", routing.QueueText(q.name))
	}
	if s.Tag == "" {
		s.Tag = randomName("amq.ctag-")
	}
	c := &consumer{
		tag: s.Tag, ch: ch, q: q, noAck: s.NoAck, exclusive: s.Exclusive,
		priority: args.Priority, prefetch: prefetch, maxBody: args.MaxBody,
		noTimeout: args.NoTimeout && ch.e.options.ConsumerTimeout == DefaultConsumerTimeout,
	}
	return q.addConsumer(c, started)
}

// addConsumer registers a consumer and delivers ready messages to it.
func (q *Queue) addConsumer(c *consumer, started func(tag string)) error {
	now := q.e.now()
	q.mu.Lock()
	defer q.unlock()
	r := &q.consumers
	switch {
	case q.deleted:
		return routing.NoQueue(q.name)
	case r.exclusive != nil, c.exclusive && (r.single || len(r.all) > 0):
		return errorf(wire.CodeAccessRefused, "%s in exclusive use", routing.QueueText(q.name))
	}
	if !c.ch.register(c, started) {
		return nil // the channel was closed meanwhile
	}
	r.add(c)
	q.process(now)
	return nil
}

func (ch *Channel) register(c *consumer, started func(tag string)) bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if ch.closed {
		return false
	}
	ch.consumers[c.tag] = c
	ch.e.consumers.Add(1)
	started(c.tag)
	return true
}

// Cancel cancels a consumer. Its unacked deliveries stay unacked. An unknown tag is ignored.
func (ch *Channel) Cancel(tag string) {
	ch.mu.Lock()
	c := ch.consumers[tag]
	delete(ch.consumers, tag)
	ch.mu.Unlock()
	if c != nil {
		ch.e.consumers.Add(-1)
		if c.q.removeConsumer(c) {
			ch.e.unregisterQueue(c.q)
		}
	}
}

// removeConsumer removes a consumer. It reports whether that deleted the queue, which happens when an
// auto-delete queue loses its last consumer.
func (q *Queue) removeConsumer(c *consumer) (deleted bool) {
	q.mu.Lock()
	defer q.unlock()
	if !q.consumers.remove(c) || q.deleted {
		return false
	}
	now := q.e.now()
	if q.autoDeleteIfUnused(now) {
		return true
	}
	q.touch(now)
	q.process(now) // with x-single-active-consumer, another consumer may now be active
	return false
}

// cancelled removes a consumer that its queue has cancelled, and notifies Out.
func (ch *Channel) cancelled(c *consumer) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if ch.consumers[c.tag] == c {
		delete(ch.consumers, c.tag)
		ch.e.consumers.Add(-1)
		ch.out.Cancelled(c.tag)
	}
}

// Get delivers one ready message by calling got, and reports false if there is none. The rules for
// Out.Deliver apply to got.
func (ch *Channel) Get(queue string, noAck bool, got func(*Delivery)) (ok bool, err error) {
	q, err := ch.e.queueFor(ch.owner, queue)
	if err != nil {
		return false, err
	}
	if q.settings.quorum && q.settings.single {
		return false, errorf(wire.CodeResourceLocked, "cannot obtain access to locked %s. basic.get operations "+
			"are not supported by quorum queues with single active consumer", routing.QueueText(q.name))
	}
	now := q.e.now()
	q.mu.Lock()
	defer q.unlock()
	if q.deleted {
		return false, routing.NoQueue(q.name)
	}
	q.touch(now)
	q.trim(now)
	pq, seq, ent := q.head()
	if ent == nil || ent.isExpired(now) {
		return false, q.unreadableError() // the client must not take the queue for empty
	}
	// As in RabbitMQ, expired messages behind this one are dropped before the remaining messages are
	// counted.
	q.take(pq, seq, ent, stateUnacked)
	q.trim(now)
	h := queuedMessage{pq, seq, ent, ent.msg}
	switch ok, err = ch.get(q, h, noAck, now, got); {
	case err != nil:
		q.setAside(unreadableMessage{pq: pq, seq: seq})
	case !ok:
		q.requeue(pq, seq, ent)
	case noAck:
		q.finish(pq, seq, ent, stateGone)
	default:
		q.recordDelivery(pq, seq, ent)
	}
	return ok, err
}

func (ch *Channel) get(q *Queue, h queuedMessage, noAck bool, now int64, got func(*Delivery)) (bool, error) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	var d Delivery
	if ch.closed {
		return false, nil
	}
	if !q.fill(&d, h) {
		return false, errorf(wire.CodeInternalError, "Cannot get a message from %s", routing.QueueText(q.name))
	}
	ch.gotStored = ch.gotStored || h.ent.onDisk()
	d.Tag = ch.nextTag
	d.Remaining = uint32(q.ready)
	ch.nextTag++
	if !noAck {
		ch.unacked.add(unackedDelivery{tag: d.Tag, at: now, q: q, pq: h.pq, seq: h.seq})
	}
	got(&d)
	q.e.delivered.Add(1)
	return true, nil
}

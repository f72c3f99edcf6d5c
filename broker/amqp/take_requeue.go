package amqp

import (
	"iter"
	"math/bits"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

const (
	// requeueBatch is the maximum number of messages per basic.nack. It is also the number of
	// commands that are sent before waiting for the queue to catch up. Both keep the messages in
	// order: a quorum queue requeues more than 32 messages of one command in arbitrary order, and
	// with more than 32 commands in flight, RabbitMQ merges the following ones into one.
	requeueBatch = 16
	// requeueTimeout limits the total time spent waiting for requeued messages that never reappear,
	// because they expired or another consumer took them. After that, the rest is requeued without
	// waiting.
	requeueTimeout = 2 * time.Second
	// requeueStall is how long the queue's length must stop growing before one such wait ends.
	requeueStall = 100 * time.Millisecond

	// A delayed message is late if it loses its position, so a busy broker gets more time while the
	// message is not about to expire. delayedStall applies until the queue's length begins to grow.
	delayedTimeout = time.Minute
	delayedStall   = 2 * time.Second
)

// requeueHeld requeues the held messages in order, no faster than the queue can accept them. Each
// basic.nack covers messages of only one batch, because each batch had its own consumer.
func (t *Taking) requeueHeld() error {
	r := requeuer{t: t}
	if sorted := t.delayed.sortedByArrival(t.held); sorted != nil {
		return r.requeueEach(sorted)
	}
	batches := t.batches
	last := uint64(0)
	n := 0
	for tag := range t.held.all() {
		first := false
		for ; len(batches) > 0 && batches[0] <= tag; batches = batches[1:] {
			first = true
		}
		if n > 0 && (first || n == requeueBatch) {
			if err := r.requeue(last, n); err != nil {
				return err
			}
			n = 0
		}
		last = tag
		n = n + 1
	}
	if n == 0 {
		return nil
	}
	if err := r.requeue(last, n); err != nil {
		return err
	}
	return r.await()
}

// requeuer tracks the progress of one call of requeueHeld.
type requeuer struct {
	t      *Taking
	ready  int // expected number of ready messages once all requeued ones have arrived
	open   int // commands sent since the queue's length was last checked
	wasted time.Duration

	counted int    // the queue's length at that check
	last    uint64 // the tag of the last command
}

// requeueEach requeues messages one by one, in the given order.
func (r *requeuer) requeueEach(list []uint64) error {
	for _, tag := range list {
		if err := r.requeue(tag, 1); err != nil {
			return err
		}
	}
	return r.await()
}

// requeue requeues the n held messages up to and including tag.
func (r *requeuer) requeue(tag uint64, n int) error {
	if r.ready == 0 {
		q, err := r.inspect()
		if err != nil {
			return err
		}
		r.setLength(q.Messages)
	}
	if r.open == requeueBatch {
		if err := r.await(); err != nil {
			return err
		}
	}
	r.ready += n
	r.open++
	r.last = tag
	return r.t.ch.Nack(tag, n > 1, true)
}

func (r *requeuer) setLength(n int) {
	r.counted = n
	r.ready = n
}

func (r *requeuer) inspect() (amqp091.Queue, error) {
	return r.t.ch.QueueDeclarePassive(r.t.queue, false, false, false, false, nil)
}

// await waits until all requeued messages are ready in the queue, or its length stops growing.
func (r *requeuer) await() error {
	r.open = 0
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	timeout := requeueTimeout
	stall := requeueStall
	if r.t.delayed.hasTimeLeft(r.last) {
		timeout = delayedTimeout
		stall = delayedStall
	}
	most := r.counted
	rose := time.Now()
	for r.wasted < timeout {
		q, err := r.inspect()
		if err != nil || q.Messages >= r.ready {
			r.setLength(q.Messages) // new messages must not count as requeued ones in later waits
			return err
		}
		if q.Messages > most {
			most = q.Messages
			rose = time.Now()
			stall = requeueStall
		}
		if silent := time.Since(rose); silent > stall {
			r.wasted += silent
			r.setLength(q.Messages)
			return nil
		}
		<-tick.C
	}
	return nil
}

// tags is a bit set of delivery tags. Tags are consecutive from 1, and a Taking may hold millions of
// them.
type tags []uint64

func (s *tags) add(tag uint64) {
	for uint64(len(*s)) <= tag/64 {
		*s = append(*s, 0)
	}
	(*s)[tag/64] |= 1 << (tag % 64)
}

func (s tags) remove(tag uint64) { s[tag/64] &^= 1 << (tag % 64) }

// all yields the tags in ascending order.
func (s tags) all() iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for i, word := range s {
			for ; word != 0; word &= word - 1 {
				if !yield(uint64(i*64 + bits.TrailingZeros64(word))) {
					return
				}
			}
		}
	}
}

package amqp

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
)

// This file keeps a Taking from changing when the messages of a delay queue expire on RabbitMQ.
//
// A quorum queue keeps requeued messages in a list of their own, in the order in which they returned.
// It delivers them first, and only the first of them can expire. So that this list stays in the order
// of arrival, one reader at a time takes all of it, and requeues the oldest message first.

const (
	// lockPrefix begins the name of the exclusive queue that the reader of a delay queue holds.
	lockPrefix = "magne.v1.lock.delay."
	// lockTimeout is how long a reader waits for another one.
	lockTimeout = 5 * time.Second
	// lockInterval is the time between two attempts. RabbitMQ logs each refusal.
	lockInterval = 250 * time.Millisecond
	// arrivalTolerance is how far the estimated arrival times may be out of order before the messages
	// are sorted. The header x-death has only whole seconds, and clocks differ.
	arrivalTolerance = 2 * time.Second
)

// delayReader is the part of a Taking that reads a delay queue on RabbitMQ.
type delayReader struct {
	ttl          time.Duration
	lock         string  // the exclusive queue, or "" if it is not held
	pastRequeued bool    // a message was delivered for the first time, so no requeued one is left
	priority     uint8   // the highest priority of any message
	arrivals     []int64 // when each message entered the queue, in Unix milliseconds; the index is its tag - 1
}

// beginDelayed prepares the reading of a delay queue on RabbitMQ, and does nothing for other queues. If
// another reader does not finish in time, the Taking is Shared and reads no message.
func (t *Taking) beginDelayed() error {
	isDelayQueue := strings.HasPrefix(t.queue, delayExchanges)
	if product, _ := t.admin.Product(); !isDelayQueue || product != rabbitMQ {
		return nil
	}
	t.delayed = &delayReader{ttl: delayqueue.TTL(t.queue)}
	if t.Ready == 0 && !t.Shared {
		return nil
	}
	t.lockDelayed()
	if t.picked {
		return nil
	}
	return t.count()
}

// lockDelayed ends the fetching if another reader keeps the lock. After any other error, such as a missing permission
// or a queue limit, reading continues unlocked.
func (t *Taking) lockDelayed() {
	if errors.Is(t.lock(lockPrefix+strings.TrimPrefix(t.queue, delayExchanges)), ErrLocked) {
		t.Shared = true
		t.picked = true
	}
}

// lock declares an exclusive queue, which the broker also deletes if the process is killed.
func (t *Taking) lock(name string) error {
	for end := time.Now().Add(lockTimeout); ; <-time.After(lockInterval) {
		err := t.admin.step(t.ctx, "lock a delay queue", func(ch *amqp091.Channel) error {
			_, err := ch.QueueDeclare(name, false, false, true, false, amqp091.Table{"x-queue-type": "classic"})
			return err
		})
		if err == nil {
			t.delayed.lock = name
		}
		if !errors.Is(err, ErrLocked) || time.Now().After(end) {
			return err
		}
	}
}

func (t *Taking) unlock() {
	if t.delayed == nil || t.delayed.lock == "" {
		return
	}
	_ = t.admin.try(t.ctx, func(ch *amqp091.Channel) error { // after an error, the lock ends with the connection
		_, err := ch.QueueDelete(t.delayed.lock, false, false, false)
		return err
	})
}

// note records a delivery. One whose arrival time is unknown stays behind the previous one.
func (r *delayReader) note(d *broker.Delivery) {
	r.pastRequeued = r.pastRequeued || !d.Redelivered
	r.priority = max(r.priority, d.Priority)
	previous := int64(0)
	if n := len(r.arrivals); n > 0 {
		previous = r.arrivals[n-1]
	}
	for uint64(len(r.arrivals)) < d.Tag {
		r.arrivals = append(r.arrivals, previous)
	}
	if at := delayqueue.Arrival(d); !at.IsZero() {
		r.arrivals[d.Tag-1] = at.UnixMilli()
	}
}

// hasTimeLeft reports whether a message is known not to expire during a wait for the broker.
func (r *delayReader) hasTimeLeft(tag uint64) bool {
	return r != nil && r.ttl-time.Since(time.UnixMilli(r.arrivals[tag-1])) > delayedStall+arrivalTolerance
}

// mayHaveOvertaken reports whether messages of up to this priority may have been delivered before older ones
// that are still unread.
func mayHaveOvertaken(version string, priority uint8, unread int) bool {
	if atLeast(version, [2]int{4, 3}) {
		// Messages without a priority overtake priorities 1 to 3. Only reading everything shows that.
		return priority > 0 || unread <= maxRest
	}
	return atLeast(version, [2]int{4, 0}) && priority > normalPriority
}

// takeRest fetches the unread messages that requeueing would put out of order: those that earlier readers
// have requeued, and those that a message of higher priority has overtaken.
func (t *Taking) takeRest() error {
	if t.delayed == nil || t.taken == 0 {
		return nil
	}
	read := t.taken
	_, version := t.admin.Product()
	for {
		unread := t.Ready - t.taken
		overtaken := unread > 0 && mayHaveOvertaken(version, t.delayed.priority, unread)
		if t.delayed.pastRequeued && !overtaken {
			return nil
		}
		// The batches grow slowly, because every later reader has to fetch the surplus too.
		t.Most = min(t.Ready, t.taken+(t.taken-read)/4)
		t.next = nil
		before := t.newest
		if err := t.more(); err != nil || t.newest == before {
			return err
		}
	}
}

// sortedByArrival returns the held tags, oldest message first, or nil if they were read in that order.
// They were not if they have different priorities, or if an earlier reader was killed.
func (r *delayReader) sortedByArrival(held tags) []uint64 {
	if r == nil {
		return nil
	}
	latest := int64(0)
	for tag := range held.all() {
		at := r.arrivals[tag-1]
		latest = max(latest, at)
		if latest-at > arrivalTolerance.Milliseconds() {
			return slices.SortedStableFunc(held.all(), func(a, b uint64) int { return cmp.Compare(r.arrivals[a-1], r.arrivals[b-1]) })
		}
	}
	return nil
}

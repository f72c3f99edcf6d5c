package amqp

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
)

// This file keeps a Taking from changing when the messages of a delay queue expire on RabbitMQ.
//
// A quorum queue keeps requeued messages in a list of their own, in the order in which they returned.
// It delivers them first, and only the first of them can expire. So that this list stays in the order
// of arrival, one reader at a time takes all of it, and requeues the oldest message first.

// arrivalTolerance is how far the estimated arrival times may be out of order before the messages
// are sorted. The header x-death has only whole seconds, and clocks differ.
const arrivalTolerance = 2 * time.Second

// delayReader is the part of a Taking that reads a delay queue on RabbitMQ.
type delayReader struct {
	ttl          time.Duration
	pastRequeued bool    // a message was delivered for the first time, so no requeued one is left
	priority     uint8   // the highest priority of any message
	arrivals     []int64 // when each message entered the queue, in Unix milliseconds; the index is its tag - 1
}

// delayReaderFor returns nil unless the queue is a delay queue on RabbitMQ.
func (a *Admin) delayReaderFor(queue string) *delayReader {
	if product, _ := a.Product(); !strings.HasPrefix(queue, delayExchanges) || product != rabbitMQ {
		return nil
	}
	return &delayReader{ttl: delayqueue.TTL(queue)}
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

package actors

import (
	"errors"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// This file ends the repeats of a job that outlasts the broker's consumer timeout. The broker takes
// its message back each time, and any instance may get it. An instance that has run the job remembers
// the result for a day, and acks the message when it returns. That needs an id, so a job without one
// becomes a dead letter instead.

const (
	// maxTimeouts is how often an instance runs a job that outlasts the consumer timeout.
	maxTimeouts = 2
	// maxTimedOut limits the number of jobs whose timeouts a pool counts.
	maxTimedOut = 10_000
)

var errAckTimeout = errors.New("the job keeps running for longer than the broker's consumer_timeout, so it cannot be acknowledged; " +
	"it may have succeeded. Raise consumer_timeout and broker.ack_timeout")

// noteTimeout is called when x loses the delivery d. It notes whether x has caused a consumer timeout.
func (r *router) noteTimeout(x *run, d delivery) {
	if x.timedOut || x.task.Load() == nil {
		return
	}
	count := 1
	if !r.hasTimedOut(d) {
		if !r.noteCancel(x, d) {
			return
		}
		count = 2 // the earlier cancellation was a timeout too
	}
	x.timedOut = true
	r.pool.log.Warn("a job has outlasted the broker's consumer_timeout, so another instance may run it too: raise that timeout and broker.ack_timeout",
		r.pool.logAttrs(x, "age", d.age())...)
	timeouts := r.pool.redeliveries.timeouts
	if len(timeouts) >= maxTimedOut {
		clear(timeouts)
	}
	timeouts[r.pool.redeliveries.sum(x)] += count
}

// noteCancel reports whether the broker has cancelled the consumer of x twice at about the same age of its
// delivery. That shows a timeout below the configured one on RabbitMQ 4.3, which gives no reason for a cancellation.
func (r *router) noteCancel(x *run, d delivery) (repeated bool) {
	age := d.age()
	if broker.FaultOf(d.from.consumer.Err()) != broker.FaultCancelled || age < time.Second || !r.isAmongOldest(d) {
		return false
	}
	ages := r.pool.redeliveries.cancelledAt
	if len(ages) >= maxTimedOut {
		clear(ages)
	}
	sum := r.pool.redeliveries.sum(x)
	earlier := ages[sum]
	ages[sum] = age
	return x.message.Redelivered && (age-earlier).Abs() <= age/10
}

// hasTimedOut reports whether the broker has ended the consumer of d because of the age of d. The error
// does not name the delivery, and the configured timeout may be wrong, so it takes the oldest ones.
func (r *router) hasTimedOut(d delivery) bool {
	s := d.from
	if fault := broker.FaultOf(s.consumer.Err()); fault != broker.FaultAckTimeout { // RabbitMQ 4.3 cancels the consumer instead
		return fault == broker.FaultCancelled && r.pool.ages.limit > 0 && d.age() >= r.pool.ages.limit
	}
	return r.isAmongOldest(d)
}

func (r *router) isAmongOldest(d delivery) bool {
	s := d.from
	if s.oldest == 0 {
		r.ledger.each(func(x *run) {
			for _, other := range x.deliveries {
				if other.from == s {
					s.oldest = max(s.oldest, other.age())
				}
			}
		})
	}
	return d.age() >= s.oldest/10*9
}

// keepsTimingOut reports whether x has outlasted the consumer timeout too often to be run again.
func (r *redeliveryCache) keepsTimingOut(x *run) bool {
	if len(r.timeouts) == 0 {
		return false
	}
	sum := r.sum(x)
	if r.timeouts[sum] < maxTimeouts {
		return false
	}
	delete(r.timeouts, sum)
	return true
}

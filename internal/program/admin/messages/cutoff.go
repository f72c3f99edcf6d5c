package messages

import (
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/dlq"
)

// This file recognizes the messages that arrive while a command changes many. A scan reads only as many messages as
// were ready when it began, but that is not enough: a message with a priority overtakes others, and a command reads
// several queues one after the other.

// clockMargin is how far the clocks of senders, instances, the database and the command may differ.
const clockMargin = 2 * time.Second

// cutoff is the moment at which a command began to change messages.
type cutoff struct {
	at    time.Time
	ahead time.Duration // how far the clock of at is ahead of this machine's
}

// cutoffNow returns the present by a clock that is ahead of this machine's. Where a command has the database's clock, it
// prefers that, because it may run on any machine. The cutoff is a millisecond later, because other times are rounded.
func cutoffNow(ahead time.Duration) cutoff {
	return cutoff{at: time.Now().Add(ahead + time.Millisecond), ahead: ahead}
}

// plus returns a cutoff that is later by d.
func (c cutoff) plus(d time.Duration) cutoff { return cutoff{c.at.Add(d), c.ahead} }

// precedes reports whether one of the times is after the cutoff. A time in the future shows only that a clock is
// wrong, and would otherwise protect its message from every command.
func (c cutoff) precedes(times ...time.Time) bool {
	latest := time.Now().Add(c.ahead + clockMargin)
	return slices.ContainsFunc(times, func(t time.Time) bool { return t.After(c.at) && !t.After(latest) })
}

// precedesSend reports whether a job is known to have been sent after the cutoff.
func (c cutoff) precedesSend(d *broker.Delivery, _ *dlq.Letter) bool { return c.precedes(d.Timestamp) }

// precedesDelay reports whether a message is known to have begun its wait in the delay queues after the cutoff. A
// deferred job enters them again and again, so only its first time counts.
func (c cutoff) precedesDelay(d *broker.Delivery, l *dlq.Letter) bool {
	deferredAgain := delayqueue.Deferred(d.Headers) && d.Headers[delayqueue.HeaderCopies] != int64(1)
	if deferredAgain {
		return c.precedes(d.Timestamp, orZero(l.FirstSeen))
	}
	return c.precedes(d.Timestamp, delayqueue.Entered(d))
}

// precedesFailure reports whether a dead letter may have overtaken others, and is known to have failed after the
// cutoff. It does not say when it failed, but that was after each of its other times.
func (c cutoff) precedesFailure(d *broker.Delivery, l *dlq.Letter) bool {
	due, _ := d.Headers[delayqueue.HeaderETA].(string)
	dueTime, _ := time.Parse(time.RFC3339, due) // the zero time says nothing
	return d.Priority > 0 && c.precedes(d.Timestamp, orZero(l.FirstSeen), orZero(l.ReplayedAt), dueTime)
}

func orZero(t *time.Time) time.Time {
	if t == nil {
		return time.Time{}
	}
	return *t
}

// skipping returns a copy of c whose scans skip the messages for which isNew is true.
func (c *Client) skipping(isNew func(*broker.Delivery, *dlq.Letter) bool) *Client {
	other := *c
	other.isNew = isNew
	return &other
}

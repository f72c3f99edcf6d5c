package actors

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file finds a poison message that kills the whole instance, for example by running the
// container out of memory. Nothing in the process survives that, so the evidence is how often a
// message has returned to its queue. An orderly return never raises that number above 1; see
// broker.Source.Republish. A crash raises it for every message in flight, so the poison message has
// to be separated from the others.
//
// First, a message that has returned suspectAfter times is republished with broker.HeaderSuspect.
// That resets its count, and lets the rest of the queue go first.
//
// Second, suspects start slowly: one at first, and one more concurrently for each that ends.
//
// Third, after the next crash, one of the suspects that were in flight runs with no other task in the
// instance. The others are republished, so only its count keeps rising.
//
// Finally, a suspect that has returned deadLetterAfter times becomes a dead letter.

const (
	suspectAfter = 3
	// deadLetterAfter allows for one crash together with other suspects, and two alone.
	deadLetterAfter = 3
	// republishWithin is how long a message waits for the confirm of its republication before it runs
	// anyway. A broker with a memory alarm confirms nothing until its queues have been consumed.
	republishWithin = 10 * time.Second

	// reasonReturned marks a run that is republished without starting, to record how often it has
	// returned.
	reasonReturned = "returned"
)

// suspicion says how carefully a message is run.
type suspicion uint8

const (
	unsuspected suspicion = iota
	slowStart             // with few other suspects
	runAlone              // with no other task in the instance
)

// crashEvidence is the state about poison messages that all pools of an instance share.
type crashEvidence struct {
	// lostConsumer is set once the instance has lost a consumer, which could explain any later
	// redelivery. If a poison message kills the instance, it restarts with the flag cleared.
	lostConsumer atomic.Bool

	requeued        atomic.Int64         // messages that this instance has requeued and not received again
	cannotRepublish atomic.Int64         // Unix time until which no returns are recorded
	alone           atomic.Pointer[pool] // the pool whose suspect has the instance to itself, or nil
}

// expected reports whether a redelivery is explained by a message that the instance has returned.
func (e *crashEvidence) expected() bool {
	for n := e.requeued.Load(); n > 0; n = e.requeued.Load() {
		if e.requeued.CompareAndSwap(n, n-1) {
			return true
		}
	}
	return false
}

// returnHistory holds the inputs for deciding about a message that has returned to its queue.
type returnHistory struct {
	returns      int  // broker.Delivery.Returns
	suspect      bool // it has broker.HeaderSuspect
	redelivered  bool
	counted      bool // the queue counts returns; a classic queue only sets redelivered
	lostConsumer bool // see crashEvidence
	requeued     bool // see crashEvidence.expected
	aloneTaken   bool // another suspect runs alone, or is about to
}

// treatment is the decision about a message that has returned.
type treatment struct {
	action    action // 0: run it; retryIt: republish it; deadLetterIt
	suspicion suspicion
	returns   int // return count to record in the republished message
}

// treat decides what to do with the message. It has no side effects.
func (h returnHistory) treat() treatment {
	t := treatment{}
	if h.suspect {
		t.suspicion = slowStart
	}
	switch uncounted := h.redelivered && !h.counted; {
	case h.returns == 0, uncounted && (h.lostConsumer || h.requeued):
	case h.redelivered && h.lostConsumer:
		// Reset the count, or a bad network would use up the delivery limit and look like crashes.
		if h.suspect || h.returns >= suspectAfter {
			t.action = retryIt
		}
	case h.suspect && h.returns >= deadLetterAfter:
		t.action = deadLetterIt
	case !h.suspect && h.returns >= suspectAfter:
		t.action, t.suspicion = retryIt, slowStart
	case uncounted:
		t.action, t.returns = retryIt, h.returns
	case h.suspect && h.aloneTaken:
		t.action = retryIt
	case h.suspect:
		t.suspicion = runAlone
	}
	return t
}

// mayHaveReturned is a cheap check that rules out most deliveries.
func mayHaveReturned(d *broker.Delivery) bool {
	return d.Redelivered || len(d.Headers) > 0 && (d.Headers[broker.HeaderSuspect] != nil || d.Headers[broker.HeaderReturns] != nil)
}

// screen checks whether a new run may be a poison message, and reports whether it should wait for a
// worker. Otherwise screen has begun to republish or dead-letter it.
func (c *republisher) screen(x *run) bool {
	p, d := c.pool, x.message
	if !mayHaveReturned(d) || p.Forward != "" || d.Headers[broker.HeaderDropped] != nil {
		return true
	}
	h := returnHistory{
		returns: d.Returns(), suspect: d.Headers[broker.HeaderSuspect] != nil, redelivered: d.Redelivered,
		counted:      d.Headers["x-delivery-count"] != nil || d.Headers["x-acquired-count"] != nil,
		lostConsumer: p.crashes.lostConsumer.Load(), requeued: d.Redelivered && p.crashes.expected(), aloneTaken: p.crashes.alone.Load() != nil,
	}
	t := h.treat()
	if t.suspicion == runAlone && !p.crashes.alone.CompareAndSwap(nil, p) { // another pool was quicker
		h.aloneTaken = true
		t = h.treat()
	}
	c.ledger.suspect(x, t.suspicion)
	x.verdict = verdict{action: t.action, attempt: attemptOf(d), uncounted: true}
	switch {
	case t.action == deadLetterIt:
		x.verdict.reason = reasonInstanceLost
		x.verdict.err = errors.New("the instance ended each time this task was in flight, also when it ran alone; it may need more memory than the instance has")
		p.counters.convicted.Add(1)
		x.report(EventConvicted, "is a dead letter: the instance ended while it ran alone")
	case t.action == retryIt && time.Now().Unix() >= p.crashes.cannotRepublish.Load():
		if !h.suspect && t.suspicion != unsuspected {
			p.log.Warn("a message keeps coming back and may be what ends the instance: it moves to the end of its queue as a suspect",
				p.logAttrs(x, "returns", h.returns)...)
		}
		x.verdict.reason, x.verdict.returns, x.verdict.suspect = reasonReturned, uint8(t.returns), t.suspicion != unsuspected
	default:
		x.verdict = verdict{}
		return true
	}
	c.begin(x)
	return false
}

// republishReturned republishes the message of x with headers that record how often it has returned.
func (c *republisher) republishReturned(x *run) {
	x.outgoing = x.message.Republication()
	headers := x.outgoing.Headers
	headers[headerCopies] = int64(count(headers[headerCopies], 0)) + 1 // or it could be taken for a duplicate of x
	headers[broker.HeaderReturns] = int64(x.verdict.returns)
	if x.verdict.suspect {
		headers[broker.HeaderSuspect] = true
	}
	c.publish(x)
	time.AfterFunc(republishWithin, func() { c.tell(&republishLate{x}) })
}

// republishLate tells the router that republishWithin has passed without a confirm.
type republishLate struct{ run *run }

// runAnyway starts a message that could not be republished. Running it matters more than counting its
// returns.
func (r *router) runAnyway(x *run, err error) {
	if !r.ledger.has(x) || r.republisher.pending != nil {
		return
	}
	now := time.Now()
	if r.pool.crashes.cannotRepublish.Swap(now.Add(time.Minute).Unix()) < now.Unix() {
		r.pool.log.Warn("cannot republish messages that have come back, so one that ends the instance is not detected",
			"queue", r.pool.Queue.Name, "err", err)
	}
	r.reassign(x)
	r.pool.unconfirmed.set(r.ledger.count[publishing])
	r.dispatch()
}

// report emits an event about the task of x.
func (x *run) report(t supervisor.EventType, what string) {
	p := x.generation.pool
	p.emit(supervisor.Event{Type: t, Error: "task " + p.id(x) + " " + what})
}

var errNotConfirmed = fmt.Errorf("the broker has not confirmed the copy within %v", republishWithin)

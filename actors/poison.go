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
// message has returned to its queue. An orderly return never raises that number above 1, see
// broker.Source.Republish. But a crash raises it for every message in flight, so the poison
// message has to be separated from its neighbours:
//
//  1. A message that has returned suspectAfter times is republished with broker.HeaderSuspect.
//     That resets its count, and lets the rest of the queue go first.
//  2. Suspects start slowly: one at first, and one more at a time for each that ends.
//  3. After the next crash, one of the suspects that were in flight runs with nothing else in the
//     instance. The others are republished, so only its count goes on rising.
//  4. A suspect that has returned convictAfter times is a dead letter.
//
// poison_dispatch.go has steps 2 and 3.

const (
	suspectAfter = 3
	// convictAfter allows for one crash as a neighbour and two alone.
	convictAfter = 3
	// republishWithin is how long a message waits for its copy before it runs anyway. A broker with
	// a memory alarm confirms nothing until its queues have been worked off.
	republishWithin = 10 * time.Second

	// reasonReturned is that of a run that is republished to record its returns, without having begun.
	reasonReturned = "returned"
)

// suspicion says how carefully a message is run.
type suspicion uint8

const (
	unsuspected suspicion = iota
	slowStart             // with few other suspects
	runAlone              // with no other task in the instance
)

// crashEvidence is what the pools of an instance share about poison messages.
type crashEvidence struct {
	// An instance that has lost a consumer may have caused any later redelivery itself. If a
	// poison message kills it, it starts again without that doubt.
	lostConsumer atomic.Bool

	requeued        atomic.Int64         // messages that it has returned and that have not come back to it
	cannotRepublish atomic.Int64         // Unix time until which no returns are recorded
	alone           atomic.Pointer[pool] // whose suspect has the instance to itself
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

// returnHistory is what decides how a message that has returned is treated.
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
	returns   int // for the copy
}

// treat is pure.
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
	case h.suspect && h.returns >= convictAfter:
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

// mayHaveReturned is the quick test for each delivery.
func mayHaveReturned(d *broker.Delivery) bool {
	return d.Redelivered || len(d.Headers) > 0 && (d.Headers[broker.HeaderSuspect] != nil || d.Headers[broker.HeaderReturns] != nil)
}

// screen decides about a run that has just arrived, and reports whether it is to wait for a worker.
func (c *copies) screen(x *run) bool {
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
				p.named(x, "returns", h.returns)...)
		}
		x.verdict.reason, x.verdict.returns, x.verdict.suspect = reasonReturned, uint8(t.returns), t.suspicion != unsuspected
	default:
		x.verdict = verdict{}
		return true
	}
	c.begin(x)
	return false
}

// republishReturned publishes the copy that records the returns of x.
func (c *copies) republishReturned(x *run) {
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

// republishLate ends the wait for the copy that records the returns of a run.
type republishLate struct{ run *run }

// runAnyway starts a message whose returns cannot be recorded. That it runs matters more.
func (r *router) runAnyway(x *run, err error) {
	if !r.ledger.has(x) || r.copies.unanswered != nil {
		return
	}
	now := time.Now()
	if r.pool.crashes.cannotRepublish.Swap(now.Add(time.Minute).Unix()) < now.Unix() {
		r.pool.log.Warn("cannot republish messages that have come back, so one that ends the instance is not detected",
			"queue", r.pool.Queue.Name, "err", err)
	}
	r.reassign(x)
	r.pool.openCopies.set(r.ledger.count[publishing])
	r.dispatch()
}

// report tells an event about the task of x.
func (x *run) report(t supervisor.EventType, what string) {
	p := x.generation.pool
	p.tell(supervisor.Event{Type: t, Error: "task " + p.id(x) + " " + what})
}

var errNotConfirmed = fmt.Errorf("the broker has not confirmed the copy within %v", republishWithin)

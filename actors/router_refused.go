package actors

import (
	"errors"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/completion"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/queuemode"
)

// This file decides what follows when a retry, a dead letter or a follow-up job cannot be published. Usually the
// delivery stays unsettled, and the router tries again after a backoff.

// undeliveredFor is how long a job that has lost its delivery keeps trying to publish its follow-up
// jobs. It then releases its claim, so that an instance that can reach the broker may run it.
const undeliveredFor = 5 * time.Minute

// onRefused handles a failed publication of a job that is still being completed.
func (r *router) onRefused(m *published) {
	x := m.run
	e := m.run.completion
	undelivered := !x.ackedEarly && len(x.deliveries) == 0
	outOfTime := r.draining || time.Since(e.began) > undeliveredFor
	stopsTrying := undelivered && outOfTime
	delayRefused := e.delayed && cannotDelay(m.err)
	switch {
	case r.cancelled != nil, stopsTrying:
		m.resolveSpool(x.ackedEarly)
		r.giveUp(x)
		return
	case x.disposition.reason == reasonSuspect && !delayRefused:
		r.onMarkRefused(x, m.err)
		return
	}
	if wasForStore := r.limiter.takeFailure(x, m.err); wasForStore {
		return
	}
	switch {
	case x.disposition.excess:
		r.onExcessRefused(x, m.err)
		return
	case e.outgoing == nil:
		m.resolveSpool(true) // keep the jobs that are in the spool, which are not published again
		if invalid := r.republisher.refusedJobs(x, m.errs); invalid != nil && x.disposition.action == deadLetterIt {
			r.pool.log.Error(hookNotSent, r.pool.logAttrs(x, "err", invalid)...)
			r.tellCompletion(x, completion.Confirmed)
			return
		} else if invalid != nil {
			x.disposition = new(unsent(x.disposition.attempt, invalid))
			r.perform(x, r.plan(x, !undelivered))
			return
		}
	case errors.Is(m.err, broker.ErrTooLarge) && deadLettersRejected(&r.pool.Queue) && !x.ackedEarly && x.isOnBroker():
		r.pool.log.Error("the message is too large to republish, so it is rejected and the broker dead-letters it", r.pool.logAttrs(x, "attempt", x.disposition.attempt, "err", m.err)...)
		rejected := *x.disposition
		rejected.deadLetter(rejected.reason)
		rejected.rejection = rejectOnly
		x.disposition = &rejected
		r.perform(x, r.plan(x, true))
		return
	default:
		r.republisher.onRefused(x, m.err)
	}
	r.tellCompletion(x, completion.Refused)
}

// deadLettersRejected reports whether the broker is certain to dead-letter a rejected message of q.
// Otherwise it would discard the message.
func deadLettersRejected(q *broker.Queue) bool {
	return !queuemode.AsItIs(q) && q.Args["x-dead-letter-exchange"] != nil
}

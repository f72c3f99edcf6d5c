package actors

import (
	"errors"
	"slices"

	"github.com/magne-actors/magne-actors/broker"
)

// This file has what the router does when a run ends. Each delivery is settled once, unless it is lost
// with its consumer.

func (r *router) onFinished(x *run) {
	switch {
	case x.state.Load() == stateOver: // an abandoned task has ended; its delivery has been dealt with
		r.workers.over(x)
	case !r.ledger.has(x) || x.stage != assigned: // a sweep has already handled it
		return
	default:
		r.workers.free(x)
		if x.verdict.action != reassignIt { // a task that has not run says nothing about speed
			r.prefetch.done(x)
			r.deferrer.done(x)
			r.workers.survived(x)
			r.pool.noteOutcome(x)
		}
		r.conclude(x)
	}
	r.dispatch()
}

// conclude carries out the verdict of a run that no worker holds any more.
func (r *router) conclude(x *run) {
	if r.mustRunAgain(x) {
		r.pool.log.Info("the job runs again, because the connection was lost and a message that its task has published may be lost too", r.pool.logAttrs(x)...)
		x.verdict = &verdict{action: requeueIt, attempt: x.verdict.attempt}
	}
	if x.isCall() && x.verdict.acksAtOnce() && x.state.Load() == stateDone { // otherwise the reply was built when the task first ran
		x.verdict.reply = x.reply()
	}
	if r.pool.Store {
		x.noteVerdict()
	}
	switch v := x.verdict; {
	case x.early:
		r.concludeEarly(x)
	case r.hasNoDelivery(x):
		if v.isResult() {
			r.pool.counters.resultAfterLoss.Add(1)
		}
		r.endUnsettled(x)
	case r.awaitsRecord(x):
	case v.acksAtOnce():
		r.settle(x, broker.Ack)
	case v.action == requeueIt:
		r.settle(x, broker.Requeue)
	case v.rejection == rejectOnly:
		r.pool.log.Info("rejecting a message, for the queue's dead-letter exchange", v.attrs(r.pool.logAttrs(x)...)...)
		x.published()
		r.settle(x, broker.Reject)
	case v.action == reassignIt:
		r.reassign(x)
	default:
		r.republisher.begin(x)
	}
}

// reassign gives a run that its worker did not start to another worker, however often that happens.
// Requeueing it on the broker would count towards the queue's delivery limit.
func (r *router) reassign(x *run) {
	if !r.takes() {
		r.settle(x, broker.Requeue)
		return
	}
	r.workers.renew(x)
}

// abandon gives up waiting for a running task.
func (r *router) abandon(x *run) {
	r.workers.abandon(x)
	err := overdue(r.pool.Timeout, r.pool.AbandonAfter)
	if x.generation != r.pool.generation.Load() {
		err = errReplaced
	}
	r.pool.log.Error("task abandoned", r.pool.logAttrs(x, "worker", r.pool.workerID(x.worker), "err", err)...)
	x.verdict = new(judge(r.pool.policyFor(x), historyOf(x.message), err, err, 0.5))
	if x.verdict.failure() {
		r.pool.outcomes.noteFailure("", err)
	}
	r.conclude(x)
}

// settle ends a run and settles all its deliveries with v. It reports whether a settlement was handed
// to a live consumer. The consumer lowers the in-flight count once it has sent the settlement.
func (r *router) settle(x *run, v broker.Verdict) bool {
	if !r.remove(x) {
		return false
	}
	if v == broker.Ack && !x.early && x.verdict.rejection != notRejected {
		v = broker.Reject
	}
	told, lost := x.early, 0
	switch {
	case !x.early:
		told, lost = r.settleAll(x, v)
	case x.owed:
		lost = 1 // it is counted when the message is redelivered
		r.pool.counters.resultAfterLoss.Add(1)
	default:
		r.pool.counters.count(x, broker.Ack)
	}
	if x.early && v != broker.Ack {
		r.pool.log.Error("a message is lost: it was acknowledged before its task had ended, and there is no time to make it a dead letter", r.pool.logAttrs(x)...)
	}
	x.copied = x.copied || told
	if v == broker.Ack {
		for range lost {
			r.pool.results.unsettled(x)
		}
	}
	r.checkDrained()
	return told
}

// settleAll settles the current deliveries of x. It reports whether any settlement was handed to a
// live consumer, and how many deliveries were lost.
func (r *router) settleAll(x *run, v broker.Verdict) (told bool, lost int) {
	for i, d := range x.deliveries {
		if r.settleOne(x, d, v, i == 0) {
			told = true
		} else {
			lost++
		}
		d.from.open--
		r.closeRetired(d.from)
	}
	x.deliveries, x.owed = nil, x.owed && !told
	return told, lost
}

// settleOne settles one delivery of x, and reports whether its consumer was still alive. Acks after
// the first are counted as duplicates.
func (r *router) settleOne(x *run, d delivery, v broker.Verdict, first bool) bool {
	err := d.from.consumer.Settle(d.tag, v)
	switch {
	case err != nil:
		r.pool.counters.lost.Add(1)
		d.from.generation.watermark.Done(1)
		if !errors.Is(err, broker.ErrStale) {
			r.pool.log.Error("cannot settle a delivery", r.pool.logAttrs(x, "err", err)...)
		}
		return false
	case x.early: // it is counted when its task has ended
	case first || v != broker.Ack:
		r.pool.counters.count(x, v)
	default:
		r.pool.counters.duplicates.Add(1)
	}
	r.pool.settled.Add(1)
	if v == broker.Ack {
		r.pool.results.acked(x, d.from)
	} else if v.Returns() {
		r.pool.crashes.requeued.Add(1)
	}
	return true
}

// remove takes x out of the ledger and reports whether it was there.
func (r *router) remove(x *run) bool {
	was := x.stage
	if !r.ledger.remove(x) {
		return false
	}
	if was == publishing {
		r.pool.unconfirmed.set(r.ledger.count[publishing])
	}
	if r.pool.Store {
		x.releaseClaim()
	}
	r.setOrphan(x, false)
	return true
}

// setOrphan records whether x is running without a delivery, and updates the pool's count.
func (r *router) setOrphan(x *run, orphan bool) {
	if x.orphan != orphan {
		x.orphan = orphan
		r.pool.orphans.Add(map[bool]int64{true: 1, false: -1}[orphan])
	}
}

// hasNoDelivery drops the deliveries of x whose consumer has died, and reports whether none is left.
// Those must not be settled, because the broker redelivers their messages.
func (r *router) hasNoDelivery(x *run) bool { return !x.early && r.lose(x, delivery.lost) }

// lose drops the deliveries of x for which gone returns true, and reports whether none is left. The
// broker redelivers those messages, possibly to this instance.
func (r *router) lose(x *run, gone func(delivery) bool) bool {
	x.deliveries = slices.DeleteFunc(x.deliveries, func(d delivery) bool {
		if !gone(d) {
			return false
		}
		d.from.open--
		d.from.generation.watermark.Done(1)
		r.pool.counters.lost.Add(1)
		r.closeRetired(d.from)
		return true
	})
	return len(x.deliveries) == 0
}

// endUnsettled ends a finished run whose deliveries are lost. It stores the result for the
// redelivery.
func (r *router) endUnsettled(x *run) {
	if x.timer != nil {
		x.timer.Stop()
	}
	if r.remove(x) {
		r.pool.results.unsettled(x)
	}
	r.checkDrained()
}

// onConsumerLost drops the deliveries of a dead consumer. Running tasks continue without a delivery
// until their message is redelivered.
func (r *router) onConsumerLost(s *subscription) {
	r.pool.results.lost(s)
	if s.consumer.Err() != nil {
		r.pool.crashes.lostConsumer.Store(true)
	}
	ofIt := func(d delivery) bool { return d.from == s }
	r.ledger.each(func(x *run) {
		switch {
		case x.orphan || x.early || !r.lose(x, ofIt):
		case x.stage == onHold || x.stage == recording || x.stage == publishing:
			r.endUnsettled(x)
		case x.stage == waiting || r.workers.revoke(x):
			if r.remove(x) {
				r.pool.results.notRun(x)
			}
			r.checkDrained()
		default:
			r.setOrphan(x, true)
		}
	})
	r.dispatch()
}

// onPublished acks a delivery once the broker has confirmed its retry or dead letter, its child jobs
// and its reply.
func (r *router) onPublished(m *published) {
	x := m.run
	delete(r.republisher.pending, x)
	wasReply := x.verdict.reply != nil
	if wasReply {
		m.err = r.republisher.replyEnded(x, m.err)
	}
	// A message in the spool is withdrawn if the delivery is lost, so it does not count as published
	// yet.
	x.copied = m.err == nil && m.release == nil
	if x.copied && !wasReply {
		x.published()
	}
	switch {
	case !r.ledger.has(x):
		if x.copied {
			r.pool.results.copied(x)
		}
		m.resolve(false)
	case r.hasNoDelivery(x):
		r.endUnsettled(x)
		m.resolve(false)
	case m.err != nil:
		r.onRefused(m)
	case wasReply:
		r.pool.unconfirmed.touch()
		r.settle(x, broker.Ack)
	default:
		r.republisher.confirmed(x)
		if !x.copied {
			x.published()
		}
		if r.awaitsRecord(x) {
			m.resolve(true)
			return
		}
		if x.verdict.reply == nil {
			m.resolve(r.settle(x, broker.Ack))
			return
		}
		m.resolve(true)
		x.tries = 0
		r.republisher.publish(x)
	}
}

// published prepares what follows the retry, dead letter or child jobs of x: the record and the reply.
func (x *run) published() {
	if x.generation.pool.Store {
		x.writeOutcome()
	}
	x.verdict.reply = x.reply()
}

// onRefused handles a failed publication of a run that still has its delivery.
func (r *router) onRefused(m *published) {
	switch x := m.run; {
	case r.cancelled != nil:
		m.resolve(x.early)
		r.giveUp(x)
	case x.verdict.reason == reasonReturned:
		r.runAnyway(x, m.err)
	case x.verdict.reply != nil:
		r.republisher.refused(x, m.err)
	case x.verdict.followUps != nil:
		m.resolve(true) // keep the jobs that are in the spool, which are not published again
		r.republisher.refusedJobs(x, m.errs)
	case errors.Is(m.err, broker.ErrTooLarge) && deadLettersRejected(&r.pool.Queue):
		r.pool.log.Error("the message is too large to republish, so it is rejected and the broker dead-letters it", r.pool.logAttrs(x, "attempt", x.verdict.attempt, "err", m.err)...)
		x.verdict.action = deadLetterIt
		if x.published(); x.verdict.reply != nil {
			r.republisher.publish(x) // do not wait for the reply: an ack after it would lose the dead letter
		}
		r.settle(x, broker.Reject)
	default:
		r.republisher.refused(x, m.err)
	}
}

// giveUp settles a run when the shutdown time is over. A call that lacks only its reply is acked,
// since its work is done.
func (r *router) giveUp(x *run) {
	if x.stage == recording && x.early { // it has been acked already
		r.settle(x, broker.Ack)
		return
	}
	if x.stage == publishing && x.verdict.reply != nil {
		x.dropReply(r.cancelled)
		r.settle(x, broker.Ack)
		return
	}
	r.settle(x, x.returned())
}

// deadLettersRejected reports whether the broker is certain to dead-letter a rejected message of q.
// Otherwise it would discard the message.
func deadLettersRejected(q *broker.Queue) bool {
	return q.Declare != broker.DeclarePassive && q.Args["x-dead-letter-exchange"] != nil
}

// returned says how to return the delivery of x to its queue. If an attempt has failed and its retry
// could not be published, the delivery is returned as failed, so that the broker counts it towards
// x-delivery-limit. If the task did not run, was interrupted or does not count as an attempt, it is
// simply requeued.
func (x *run) returned() broker.Verdict {
	if x.outgoing == nil || x.verdict.uncounted {
		return broker.Requeue
	}
	return broker.Failed
}

// The following methods handle early acks. A task that must not run twice acks its message before it
// ends; see task.Settle. Such a message cannot be requeued, so it is republished instead.

// onSettleEarly acks the message of a running task. If the delivery is already lost, the redelivery
// joins the run and is acked then.
func (r *router) onSettleEarly(x *run) {
	if !r.ledger.has(x) || x.stage != assigned || x.early {
		return
	}
	r.lose(x, delivery.lost)
	r.setOrphan(x, false)
	x.early, x.owed = true, true
	r.settleAll(x, broker.Ack)
}

// concludeEarly carries out the verdict of a run that was acked early.
func (r *router) concludeEarly(x *run) {
	v := x.verdict
	if r.awaitsRecord(x) {
		return
	}
	if v.acksAtOnce() {
		r.settle(x, broker.Ack)
		return
	}
	if v.action != ackIt && v.action != deadLetterIt && v.snoozes == 0 { // it would run again without having asked to
		if m := x.task.Load(); m.Published != nil && m.Lost == 0 && v.crashReport != "" {
			v.reportCrashToWorker()
		} else {
			v.action, v.reason = deadLetterIt, exhausted(v.kind, v.err)
			if v.crashReport != "" {
				v.reason = reasonLost
			}
		}
	}
	if r.pool.Store && v.action == retryIt {
		x.releaseClaim()
	}
	r.republisher.begin(x)
}

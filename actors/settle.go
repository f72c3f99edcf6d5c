package actors

import (
	"errors"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file is what the router does at the end of a run, and of itself: each delivery is
// settled once, or was lost with its consumer.

func (r *router) onFinished(x *run) {
	switch {
	case x.state.Load() == stateOver: // what becomes of its delivery was decided before
		r.workers.over(x)
	case !r.ledger.has(x) || x.stage != assigned: // we have looked ourselves, in a sweep
		return
	default:
		r.workers.free(x)
		if x.verdict.action != reassignIt { // a task that has not run says nothing about speed
			r.pace.done(x)
			r.overflow.done(x)
			r.workers.survived(x)
			r.pool.noteOutcome(x)
		}
		r.conclude(x)
	}
	r.dispatch()
}

// conclude carries out the verdict on a run that is with no worker any more.
func (r *router) conclude(x *run) {
	if x.verdict.acksAtOnce() && x.state.Load() == stateDone { // else it was answered when it ran
		x.verdict.reply = x.reply()
	}
	switch v := &x.verdict; {
	case x.early:
		r.concludeEarly(x)
	case r.hasNoDelivery(x):
		if v.isResult() {
			r.pool.counters.resultAfterLoss.Add(1)
		}
		r.endUnsettled(x)
	case v.acksAtOnce():
		r.settle(x, broker.Ack)
	case v.action == requeueIt:
		r.settle(x, broker.Requeue)
	case v.action == reassignIt:
		r.reassign(x)
	default:
		r.copies.begin(x)
	}
}

// reassign gives a run that its worker did not start to another one, however often that
// happens: a return to the broker would count towards the queue's delivery limit.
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
	r.pool.log.Error("task abandoned", r.pool.named(x, "worker", r.pool.workerID(x.worker), "err", err)...)
	x.verdict = judge(r.pool.policyFor(x), pastOf(x.message), err, err, 0.5)
	if x.verdict.failure() {
		r.pool.outcomes.noteFailure(err)
	}
	r.conclude(x)
}

// settle ends a run: all its deliveries get the same verdict. The watermark is lowered
// once the broker has been told; it reports whether it will be.
func (r *router) settle(x *run, v broker.Verdict) bool {
	if !r.remove(x) {
		return false
	}
	told, lost := x.early, 0
	switch {
	case !x.early:
		told, lost = r.settleAll(x, v)
	case x.owed:
		lost = 1 // it is counted when its message has come again
		r.pool.counters.resultAfterLoss.Add(1)
	default:
		r.pool.counters.count(x, broker.Ack)
	}
	if x.early && v != broker.Ack {
		r.pool.log.Error("a message is lost: it was acknowledged before its task had ended, and there is no time to make it a dead letter", r.pool.named(x)...)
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

// settleAll settles the deliveries that x has now, and reports whether the broker will be
// told of one, and how many were lost.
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

// settleOne settles one of the deliveries of x, the first of which says what x was, and
// reports whether the broker will be told.
func (r *router) settleOne(x *run, d delivery, v broker.Verdict, first bool) bool {
	err := d.from.consumer.Settle(d.tag, v)
	switch {
	case err != nil:
		r.pool.counters.lost.Add(1)
		d.from.generation.watermark.Done(1)
		if !errors.Is(err, broker.ErrStale) {
			r.pool.log.Error("cannot settle a delivery", r.pool.named(x, "err", err)...)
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

// remove takes x out of the ledger and reports whether it was in.
func (r *router) remove(x *run) bool {
	was := x.stage
	if !r.ledger.remove(x) {
		return false
	}
	if was == publishing {
		r.pool.openCopies.set(r.ledger.count[publishing])
	}
	r.setOrphan(x, false)
	return true
}

// setOrphan counts a run that goes on without a delivery, or does so no more.
func (r *router) setOrphan(x *run, orphan bool) {
	if x.orphan != orphan {
		x.orphan = orphan
		r.pool.orphans.Add(map[bool]int64{true: 1, false: -1}[orphan])
	}
}

// hasNoDelivery reports whether every consumer that x has a delivery of is dead: they belong
// to somebody else by now and must not be settled by us.
func (r *router) hasNoDelivery(x *run) bool { return !x.early && r.lose(x, delivery.lost) }

// lose takes the deliveries away from x that gone says yes to, and reports whether none
// is left. The broker gives those to somebody, maybe to us again.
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

// endUnsettled ends a run that is over and whose deliveries are lost: its result is kept for
// when they come again.
func (r *router) endUnsettled(x *run) {
	if x.timer != nil {
		x.timer.Stop()
	}
	if r.remove(x) {
		r.pool.results.unsettled(x)
	}
	r.checkDrained()
}

// onConsumerLost forgets what the dead consumer had delivered. Running tasks run on; they
// hold no delivery any more, until it comes again.
func (r *router) onConsumerLost(s *subscription) {
	r.pool.results.lost(s)
	if s.consumer.Err() != nil {
		r.pool.crashes.lostConsumer.Store(true)
	}
	ofIt := func(d delivery) bool { return d.from == s }
	r.ledger.each(func(x *run) {
		switch {
		case x.orphan || x.early || !r.lose(x, ofIt):
		case x.stage == onHold || x.stage == publishing:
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

// onPublished acks a delivery once the broker has its copy, the jobs of its task and its reply.
func (r *router) onPublished(m *published) {
	x := m.run
	delete(r.copies.unanswered, x)
	wasReply := x.verdict.reply != nil
	if wasReply {
		m.err = r.copies.replyEnded(x, m.err)
	}
	// A copy in the spool is withdrawn if the delivery is lost, so it does not count yet.
	x.copied = m.err == nil && m.release == nil
	if x.copied && !wasReply {
		x.verdict.reply = x.reply()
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
		r.pool.openCopies.touch()
		r.settle(x, broker.Ack)
	default:
		r.copies.confirmed(x)
		if !x.copied {
			x.verdict.reply = x.reply()
		}
		if x.verdict.reply == nil {
			m.resolve(r.settle(x, broker.Ack))
			return
		}
		m.resolve(true)
		x.tries = 0
		r.copies.publish(x)
	}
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
		r.copies.refused(x, m.err)
	case x.verdict.sequel != nil:
		m.resolve(true) // what is in the spool is not published again
		r.copies.refusedJobs(x, m.errs)
	case errors.Is(m.err, broker.ErrTooLarge) && deadLettersRejected(&r.pool.Queue):
		r.pool.log.Error("the broker takes no copy of the message, and dead-letters the original itself", r.pool.named(x, "attempt", x.verdict.attempt, "err", m.err)...)
		x.verdict.action = deadLetterIt
		if x.verdict.reply = x.reply(); x.verdict.reply != nil {
			r.copies.publish(x) // not waited for: an ack after it would lose the dead letter
		}
		r.settle(x, broker.Reject)
	default:
		r.copies.refused(x, m.err)
	}
}

// giveUp settles a run when the shutdown time is over. A call that lacks only its reply is acked,
// since its work is done.
func (r *router) giveUp(x *run) {
	if x.stage == publishing && x.verdict.reply != nil {
		x.dropReply(r.cancelled)
		r.settle(x, broker.Ack)
		return
	}
	r.settle(x, x.returned())
}

// deadLettersRejected reports whether a message that is rejected is a dead letter for sure:
// else the broker would forget it.
func deadLettersRejected(q *broker.Queue) bool {
	return q.Declare != broker.DeclarePassive && q.Args["x-dead-letter-exchange"] != nil
}

// returned is the verdict on a delivery that goes back to its queue. An attempt that
// has failed should be a copy with the next number by now; where there is none, the
// broker counts it by x-delivery-limit, the net below all other counting. What was
// not tried, was taken from its handler or does not count is none.
func (x *run) returned() broker.Verdict {
	if x.outgoing == nil || x.verdict.uncounted {
		return broker.Requeue
	}
	return broker.Failed
}

// onHandBack follows the last arrivals of a consumer that was cancelled, if there
// was one. While the pool is held, what has not started returns to the queue.
func (r *router) onHandBack(m *handBack) {
	if r.pool.heldBy() != "" {
		r.handBack(func(*run) bool { return true })
	}
	if s := m.from; s != nil {
		l := r.pool.limits.Load()
		if s.isolated.Load() || l.rise > 0 && r.ledger.len() > l.high { // what waits would be late as well
			r.handBack(func(x *run) bool { return x.isFrom(s) })
		}
		s.retired = true
		r.closeRetired(s)
	}
	if m.done != nil {
		close(m.done)
	}
}

// handBack returns those of the runs to the queue that no worker has begun.
func (r *router) handBack(of func(*run) bool) {
	r.ledger.each(func(x *run) {
		if of(x) && (x.stage == waiting || x.stage == assigned && r.workers.revoke(x)) {
			r.settle(x, broker.Requeue)
		}
	})
	r.dispatch()
}

// closeRetired has a retired consumer closed when its last delivery is settled.
func (r *router) closeRetired(s *subscription) {
	if s.retired && s.open == 0 {
		s.retired = false // once is enough
		r.pool.send(r.pool.broker, &consumerIdle{s.consumer})
	}
}

// onDrain hands back what has not started.
func (r *router) onDrain() {
	r.draining = true
	r.handBack(func(*run) bool { return true })
	r.copies.drain()
	tellStopping(r.pool)
	r.checkDrained()
}

// onCancelTasks cancels the tasks that run; those that return within the grace are
// still settled by their result. A second one shortens the grace.
func (r *router) onCancelTasks(m *cancelTasks) {
	r.cancelled = m.cause
	r.cancel(m.cause) // the first cause stays
	time.AfterFunc(m.grace, func() { r.tell(&handBackAll{}) })
}

// onHandBackAll hands back the deliveries of tasks that did not even return when they
// were cancelled, and of copies that could not be published.
func (r *router) onHandBackAll() {
	r.ledger.each(func(x *run) {
		if x.stage == assigned && !r.workers.revoke(x) {
			if !x.state.CompareAndSwap(stateRunning, stateAbandoned) {
				return // it has just ended; its result is on the way
			}
			r.workers.abandon(x)
		}
		r.giveUp(x)
	})
}

// checkDrained tells the runtime when the last delivery is settled.
func (r *router) checkDrained() {
	if r.draining && r.closed && r.ledger.len() == 0 && !isDone(r.pool.drained) {
		close(r.pool.drained)
	}
}

// onBurstOver ends the router, and with it the pool, unless something has arrived.
func (r *router) onBurstOver(ctx actor.Context) {
	if r.ledger.len() == 0 && !r.draining {
		if !isDone(r.pool.drained) { // else a router before us has, and was restarted
			close(r.pool.drained)
		}
		supervisor.Quit(ctx, nil)
	}
}

// answerGrace is how long a router that is stopped by its supervisor waits for the answers to
// copies that are under way; a confirm takes some milliseconds, and a broker that blocks
// publishers may take any time. It is less than the 5 s that the supervisor gives a router.
// What else is unsettled returns to the queue when its consumer is closed.
const answerGrace = 3 * time.Second

// Drains makes it a supervisor.Drainer.
func (r *router) Drains() {}

func (r *router) onStop(ctx actor.Context) {
	r.copies.stop()
	if !r.checkStopped(ctx) {
		time.AfterFunc(answerGrace, func() { r.tell(&stopNow{}) })
	}
}

// checkStopped ends a router that is to stop and waits for nothing any more.
func (r *router) checkStopped(ctx actor.Context) bool {
	answered := r.copies.answered()
	if answered {
		supervisor.Quit(ctx, nil)
	}
	return answered
}

package actors

import (
	"errors"

	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// This file has the parts of a disposition that concern the task's message and not its outcome.

// rejection says whether a failed message is rejected instead of acked. The broker then passes it to
// the queue's own dead-letter exchange, if the queue has one.
type rejection uint8

const (
	notRejected     rejection = iota
	rejectAfterCopy           // publish a dead letter first, because the broker may discard the message
	rejectOnly                // the application has a dead-letter exchange that receives the message
)

// Settlement implements process.SettlementObserver.
func (t *taskContext) Settlement(s process.Settlement) { t.settlement.Store(uint32(s)) }

// addSettlement adds to v what the worker's reply, or the handler's error, says about the message of
// x. A message that was acked before its task ended can be neither rejected nor redelivered.
func (v *disposition) addSettlement(x *run, err error) {
	s := process.Settlement(x.context.settlement.Load())
	if s == 0 && err == nil {
		return
	}
	if x.context.settled.Load() {
		v.expect(s &^ process.Reject)
		return
	}
	v.unconfirmed = s&process.Unconfirmed != 0 || failedToPublish(err)
	switch {
	case s&process.Reject == 0 || v.reason == reasonCancelled:
	case task.OutcomeOf(err).Kind != task.KindDiscard:
		v.deadLetter(reasonDiscarded)
		v.after = 0
		v.rejection = rejectOnly
	case !deadLettersToUs(x.generation.pool):
		v.rejection = rejectAfterCopy
	}
	v.expect(s)
}

// expect changes v if the worker has said that the application expects the task's error. Only a
// message that the application rejects is then kept as a dead letter.
func (v *disposition) expect(s process.Settlement) {
	if s&process.Expected == 0 || v.reason == reasonCancelled {
		return
	}
	v.reason = job.ReasonExpected
	v.after = 0
	if s&process.Reject == 0 {
		v.action = ackIt
	}
}

// failedToPublish reports whether a Go handler failed because the broker did not confirm a message of
// its publisher. A handler that returns task.Discard has decided that the job must not run again.
func failedToPublish(err error) bool {
	var e interface{ Unconfirmed() bool }
	return errors.As(err, &e) && e.Unconfirmed() && task.OutcomeOf(err).Kind != task.KindDiscard
}

// deadLettersToUs reports whether the pool's queue is declared to dead-letter into the pool's own
// dead-letter queue. A rejection would then put a second copy there.
func deadLettersToUs(p *pool) bool {
	dead := p.Queue.Dead
	if p.Queue.Args["x-dead-letter-exchange"] != any(dead.Exchange) {
		return false
	}
	key, hasKey := p.Queue.Args["x-dead-letter-routing-key"]
	return dead.Exchange != "" || !hasKey || key == any(dead.Name)
}

// isOutcomeVoid reports whether the outcome of x is void, because the connection was lost while its task
// had published a message without a confirm.
func (r *router) isOutcomeVoid(x *run, lost bool) bool {
	if !x.disposition.unconfirmed {
		return false
	}
	reconnected := x.lease != nil && x.lease.reconnects != r.pool.status.reconnects.Load() // a lease outlasts the connection
	return x.adopted || reconnected || lost
}

// afterEarlyAck returns the disposition for the task m, which acked its message before it ended. That
// message cannot be requeued, and must not run again unless the task has asked for it.
func (v disposition) afterEarlyAck(m *task.Message) *disposition {
	switch {
	case v.action == ackIt, v.action == deadLetterIt, v.snoozes > 0:
	case v.crashReport == "":
		v.deadLetter(exhausted(v.kind, v.err))
	case m.Published != nil && m.Lost == 0:
		v.reportCrashToWorker()
	default:
		v.deadLetter(reasonLost)
	}
	return &v
}

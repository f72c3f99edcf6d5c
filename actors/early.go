package actors

import "github.com/magne-actors/magne-actors/broker"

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
	v := &x.verdict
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
	r.republisher.begin(x)
}

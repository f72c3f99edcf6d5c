package actors

import "github.com/magne-actors/magne-actors/broker"

// This file is for tasks whose message is acked before they have ended, since they must not
// be run twice: see task.Settle. What would return the message to its queue makes a copy of
// it instead.

// onSettleEarly acks the message of a task that runs. If its delivery is lost it comes again,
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

// concludeEarly is conclude for such a run.
func (r *router) concludeEarly(x *run) {
	v := &x.verdict
	if v.acksAtOnce() {
		r.settle(x, broker.Ack)
		return
	}
	if v.action != ackIt && v.action != deadLetterIt && v.snoozes == 0 { // it was to be run again, and not because it asked for that
		if m := x.task.Load(); m.Published != nil && m.Lost == 0 && v.autopsy != "" {
			v.tellWorker()
		} else {
			v.action, v.reason = deadLetterIt, exhausted(v.kind, v.err)
			if v.autopsy != "" {
				v.reason = reasonLost
			}
		}
	}
	r.copies.begin(x)
}

package actors

import (
	"slices"
	"time"
)

// The code below starts the suspects: slowly at first, and alone after another crash.

// aloneWait is how long a suspect waits for the instance's other tasks to end. It then starts anyway,
// because nothing else can start meanwhile and those tasks may take hours.
const aloneWait = 30 * time.Second

// settleWait is how long the instance must have been idle before a suspect runs alone. In that time
// the other suspects arrive, and the acks of those that were republished reach the broker. If the
// instance died before that, their counts would rise with the poison message's, up to
// deadLetterAfter.
const settleWait = 500 * time.Millisecond

// poisonQueues is where the suspects of a pool wait. It belongs to the dispatcher.
type poisonQueues struct {
	queues  [runAlone + 1]waitQueue // by suspicion
	ended   int                     // suspects that the instance has survived
	since   time.Time               // when the suspect that is to run alone began to wait
	busy    time.Time               // when that suspect last found a task running or a suspect being republished
	unacked time.Time               // when a suspect that had run alone was last seen unsettled
}

func (q *poisonQueues) len() int { return q.queues[slowStart].n + q.queues[runAlone].n }

// runPoison starts the suspects that may start and returns how many. open is false while a suspect
// has the instance to itself: then no other task may start.
func (d *dispatcher) runPoison() (n int, open bool) {
	owner := d.pool.crashes.alone.Load()
	if owner == d.pool {
		if c := &d.ledger.suspects[runAlone]; c[waiting]+c[assigned] == 0 {
			d.pool.crashes.alone.Store(nil)
			d.poison.since, d.poison.unacked, owner = time.Time{}, time.Now(), nil
		} else if d.startAlone() {
			n++
		}
	}
	if owner != nil {
		d.alarm.within(d.pool, recheckAfter)
		return n, false
	}
	// The next suspect may be the poison message. It waits for the ack of the one that ran alone,
	// which comes late if that one has failed and is retried.
	if d.poison.len() > 0 && !d.poison.unacked.IsZero() {
		if c := &d.ledger.suspects[runAlone]; c[onHold]+c[publishing] > 0 {
			d.poison.unacked = time.Now()
		}
		if time.Since(d.poison.unacked) < settleWait {
			d.alarm.within(d.pool, recheckAfter)
			return n, true
		}
	}
	// A runAlone suspect inherited from the previous router does not get the instance to itself.
	for _, l := range []*waitQueue{&d.poison.queues[runAlone], &d.poison.queues[slowStart]} {
		for l.n > 0 && d.ledger.suspects[slowStart][assigned] <= d.poison.ended && d.startFirst(l) {
			n++
		}
	}
	return n, true
}

// startAlone starts the suspect that is to run alone, once the other tasks have ended and the
// other suspects have been republished.
func (d *dispatcher) startAlone() bool {
	p, l := d.pool, &d.poison.queues[runAlone]
	x := l.head
	if x == nil {
		return false
	}
	if d.poison.since.IsZero() {
		d.poison.since, d.poison.busy = time.Now(), time.Now()
		p.log.Warn("a suspected poison message is to run alone: this instance starts no other task until it has ended",
			p.logAttrs(x, "returns", x.message.Returns(), "dead_letter_at", deadLetterAfter)...)
	}
	// Other republished messages do not count: a pool with fair queuing keeps deferring jobs for as
	// long as none starts.
	if d.ledger.suspects[slowStart][publishing] > 0 || slices.ContainsFunc(p.pools.all(), hasTasks) {
		d.poison.busy = time.Now()
	}
	if time.Since(d.poison.since) < aloneWait && time.Since(d.poison.busy) < settleWait || !d.startFirst(l) {
		return false
	}
	p.counters.quarantined.Add(1)
	x.report(EventQuarantined, "runs alone in the instance, which has ended several times with it in flight")
	return true
}

func hasTasks(p *pool) bool {
	return slices.ContainsFunc(p.workers.all(), func(w *workerRow) bool { return w.mailboxFill.Load() > 0 })
}

// startFirst assigns the first run of l to a worker with a free slot, if the throttle allows it.
func (d *dispatcher) startFirst(l *waitQueue) bool {
	i, ok := d.mailboxes.Acquire(0)
	if !ok {
		return false
	}
	if !d.enter(l) {
		d.mailboxes.Release(i)
		return false
	}
	d.assign(l.pop(), i)
	return true
}

// survived is called when a task ends. If the task was a suspect, one more suspect may run
// concurrently.
func (d *dispatcher) survived(x *run) {
	if x.suspicion == unsuspected {
		return
	}
	d.poison.ended++
	if x.suspicion == runAlone && x.verdict.action == ackIt {
		d.pool.counters.cleared.Add(1)
		x.report(EventCleared, "has succeeded, alone in the instance")
	}
}

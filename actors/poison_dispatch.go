package actors

import (
	"slices"
	"time"
)

// This file starts the messages that are suspected of killing the instance; see poison.go.

// aloneWait is how long a suspect waits for the instance's other tasks to end. It then starts
// beside them, since nothing else starts meanwhile and they may take hours.
const aloneWait = 30 * time.Second

// poisonQueues is where the suspects of a pool wait. It belongs to the dispatcher.
type poisonQueues struct {
	lines [runAlone + 1]line // by suspicion
	ended int                // suspects that the instance has survived
	since time.Time          // when the suspect that is to run alone began to wait
}

func (q *poisonQueues) len() int { return q.lines[slowStart].n + q.lines[runAlone].n }

// runPoison starts the suspects that may start and returns how many. open is false while a suspect
// has the instance to itself: then no other task may start.
func (d *dispatcher) runPoison() (n int, open bool) {
	owner := d.pool.crashes.alone.Load()
	if owner == d.pool {
		if c := &d.ledger.suspects[runAlone]; c[waiting]+c[assigned] == 0 {
			d.pool.crashes.alone.Store(nil)
			d.poison.since, owner = time.Time{}, nil
		} else if d.startAlone() {
			n++
		}
	}
	if owner != nil {
		d.alarm.within(d.pool, lookAgain)
		return n, false
	}
	// A suspect that was left to this router by the one before it has no claim to the instance.
	for _, l := range []*line{&d.poison.lines[runAlone], &d.poison.lines[slowStart]} {
		for l.n > 0 && d.ledger.suspects[slowStart][assigned] <= d.poison.ended && d.startFirst(l) {
			n++
		}
	}
	return n, true
}

// startAlone starts the suspect that is to run alone, once the other tasks have ended.
func (d *dispatcher) startAlone() bool {
	p, l := d.pool, &d.poison.lines[runAlone]
	x := l.head
	if x == nil {
		return false
	}
	if d.poison.since.IsZero() {
		d.poison.since = time.Now()
		p.log.Warn("a suspected poison message is to run alone: this instance starts no other task until it has ended",
			p.named(x, "returns", x.message.Returns(), "dead_letter_at", convictAfter)...)
	}
	if time.Since(d.poison.since) < aloneWait && slices.ContainsFunc(p.pools.all(), hasTasks) || !d.startFirst(l) {
		return false
	}
	p.counters.quarantined.Add(1)
	x.report(EventQuarantined, "runs alone in the instance, which has ended several times with it in flight")
	return true
}

func hasTasks(p *pool) bool {
	return slices.ContainsFunc(p.workers.all(), func(w *workerRow) bool { return w.assigned.Load() > 0 })
}

// startFirst gives the first run of a line to a worker with a free slot, if the throttle allows it.
func (d *dispatcher) startFirst(l *line) bool {
	i, ok := d.balance.Acquire(0)
	if !ok {
		return false
	}
	if !d.enter(l) {
		d.balance.Release(i)
		return false
	}
	d.assign(l.pop(), i)
	return true
}

// survived is told of the end of each task.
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

package actors

import (
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/supervisor"
)

// Gate lets the tasks of one pool begin as far as a throttle allows. Its methods must not
// block, and are called from several goroutines. A key is that of Pool.Fair, or empty.
type Gate interface {
	// Enter reports whether a task may begin now, of so many that could. If not, again is when
	// that is to change, or 0 if nobody knows. It is asked ten times a second while tasks wait.
	Enter(key string, ready int) (ok bool, again time.Duration)
	// Leave is called once for each task that has entered, when it runs no more.
	Leave(key string)
	// Inspect describes the throttle, all but Waiting.
	Inspect() supervisor.Throttle
}

// lookAgain is how soon the router looks at runs that wait for something else than a worker.
const lookAgain = 100 * time.Millisecond

// turnDue has the router look whether a run can begin.
type turnDue struct{}

// alarm sends a router its turnDue. It has one timer, however often it is set.
type alarm struct {
	timer *time.Timer
	at    time.Time
}

// within has it ring after that time, or earlier.
func (a *alarm) within(p *pool, wait time.Duration) {
	now := time.Now()
	switch {
	case a.timer == nil:
		a.timer = time.AfterFunc(wait, p.throttle.wake)
	case a.at.After(now) && a.at.Sub(now) <= wait:
		return
	default:
		a.timer.Reset(wait)
	}
	a.at = now.Add(wait)
}

// enter reports whether the throttle, if there is one, lets the first run of a line begin.
func (d *dispatcher) enter(l *line) bool {
	if d.pool.throttle.gate == nil {
		return true
	}
	free := int(d.pool.up.Load())*d.pool.Slots - d.ledger.count[assigned]
	ok, again := d.pool.throttle.gate.Enter(l.head.whose, max(min(l.n, free), 1))
	if !ok {
		if again <= 0 {
			again = lookAgain
		}
		d.alarm.within(d.pool, min(again, lookAgain))
	}
	return ok
}

// begun is how many of the pool's runs have been with a worker.
func (d *dispatcher) begun() int {
	count := &d.ledger.count
	if d.refreshing = d.refreshing && count[publishing] > 0; d.refreshing {
		return count[assigned] + count[onHold]
	}
	return count[assigned] + count[onHold] + count[publishing]
}

// throttle is what the actors of a pool share of its throttle.
type throttle struct {
	pool    *pool
	gate    Gate         // nil: it has none
	waiting atomic.Int64 // of the backlog: a worker is free, and the gate shut
	ceiling atomic.Int64 // of the prefetch; 0: none
}

func (t *throttle) wake() { t.pool.toRouter(&turnDue{}) }

// leave is called by whoever has taken an assigned run out of the state queued, once its task
// does not run. So a task counts while it is abandoned, or outlives its router.
func (t *throttle) leave(x *run) {
	if t.gate != nil {
		t.gate.Leave(x.whose)
	}
}

// credit is the prefetch of the pool's consumer.
func (t *throttle) credit() int {
	high := t.pool.limits.Load().high
	if ceiling := int(t.ceiling.Load()); ceiling > 0 {
		return min(high, ceiling)
	}
	return high
}

// fit keeps a throttled pool from taking much more than the runs that have begun and those that
// may within a second: the rest is better off in the queue, in its order and for any instance.
// Each change takes a new consumer, hence the wide steps. A pool with keys has to look further
// ahead, and has no ceiling.
func (t *throttle) fit(begun int) {
	if t.gate == nil || t.pool.Fair != "" {
		return
	}
	limit := t.gate.Inspect()
	soon := max(limit.Burst, int(limit.Rate))
	if limit.Running > 0 && (soon == 0 || limit.Running < soon) {
		soon = limit.Running
	}
	need, before := int64(begun+max(soon, 1)), t.credit()
	if ceiling := t.ceiling.Load(); need > ceiling || need < ceiling/8 {
		t.ceiling.Store(2 * need)
	}
	if t.credit() != before {
		t.pool.send(t.pool.broker, &intakeChanged{pool: t.pool})
	}
}

// inspect is nil for a pool without a throttle.
func (t *throttle) inspect() *supervisor.Throttle {
	if t.gate == nil {
		return nil
	}
	seen := t.gate.Inspect()
	seen.Waiting = t.waiting.Load()
	return &seen
}

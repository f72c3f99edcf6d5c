package actors

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/fleet/throttle"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Throttle is a rate or concurrency limit that all Systems of a fleet share; see docs/throttles.md.
// Its fields are Rate (starts per second), Burst (starts without a pause), Running (concurrent
// tasks) and Per (the Fair of its pools, if each key gets the whole limit).
type Throttle = throttle.Limit

// SetThrottles adds to Options.Throttles or changes them, while their pools keep running. If one
// is invalid, nothing is changed.
func (f *Fleet) SetThrottles(all map[string]Throttle) error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if err := all[name].Check(); err != nil {
			errs = append(errs, fmt.Errorf("actors: throttle %q: %w", name, err))
		}
	}
	if len(errs) == 0 && len(all) > 0 {
		f.member.Throttles().Define(all)
	}
	return errors.Join(errs...)
}

// resetThrottle is this System's part of `throttle reset`.
func (f *Fleet) resetThrottle(name string) (starts int, err error) {
	starts, found := f.member.Throttles().Reset(name)
	if !found {
		return 0, fmt.Errorf("actors: throttle %q: %w", name, supervisor.ErrNotFound)
	}
	return starts, nil
}

func (f *Fleet) checkThrottle(p *Pool) error {
	switch t, known := f.member.Throttles().Defined(p.Throttle); {
	case p.Throttle == "":
	case !known:
		return fmt.Errorf("actors: pool %q: its throttle %q is not among Options.Throttles", p.Name, p.Throttle)
	case t.Per != "" && Key(t.Per) != p.Fair:
		return fmt.Errorf("actors: pool %q: its throttle %q is per %q: set Fair to the same", p.Name, p.Throttle, t.Per)
	}
	return nil
}

// recheckAfter is how soon the router rechecks runs that wait for something other than a worker.
const recheckAfter = 100 * time.Millisecond

// dispatchDue asks the router to check whether a run can start.
type dispatchDue struct{}

// alarm sends dispatchDue to the router. It uses one timer, however often it is set.
type alarm struct {
	timer *time.Timer
	at    time.Time
}

// within makes the alarm fire after wait at the latest.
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

// enter asks the throttle, if there is one, whether the first run of l may start.
func (d *dispatcher) enter(l *waitQueue) bool {
	if d.pool.throttle.gate == nil {
		return true
	}
	free := int(d.pool.up.Load())*d.pool.Slots - d.ledger.count[assigned]
	ok, again := d.pool.throttle.gate.Enter(l.head.fairKey, max(min(l.n, free), 1))
	if !ok {
		if again <= 0 {
			again = recheckAfter
		}
		d.alarm.within(d.pool, min(again, recheckAfter))
		d.pool.throttle.logExhausted()
	}
	return ok
}

// begun returns how many of the pool's unsettled runs have been assigned to a worker.
func (d *dispatcher) begun() int {
	count := &d.ledger.count
	if d.refreshing = d.refreshing && count[publishing] > 0; d.refreshing {
		return count[assigned] + count[onHold]
	}
	return count[assigned] + count[onHold] + count[publishing]
}

// poolThrottle is the state of a pool's throttle and key that its actors share.
type poolThrottle struct {
	pool    *pool
	gate    *throttle.Gate // nil if the pool has no throttle
	waiting atomic.Int64   // runs that the throttle holds back although a worker is free
	ceiling atomic.Int64   // the highest prefetch; 0: no limit
	keys    keyCheck

	// Owned by the router: when it last checked for throttle_exhausted, and last found it.
	checked, lastExhausted time.Time
}

func (t *poolThrottle) open(f *Fleet) {
	if t.pool.Throttle != "" {
		t.gate = f.member.Throttles().Open(t.pool.Name, t.pool.Throttle, t.wake)
		t.fit(0)
		f.join()
	}
}

func (t *poolThrottle) close() {
	if t.gate != nil {
		t.gate.Close()
	}
}

func (t *poolThrottle) wake() { t.pool.toRouter(&dispatchDue{}) }

// leave releases the throttle's permit for x, once its task has ended or was revoked. An abandoned
// task, or one that outlives its router, therefore keeps its permit while it runs.
func (t *poolThrottle) leave(x *run) {
	if t.gate != nil {
		t.gate.Leave(x.fairKey)
	}
}

// credit returns the prefetch count for the pool's consumer.
func (t *poolThrottle) credit() int {
	high := t.pool.limits.Load().high
	if ceiling := int(t.ceiling.Load()); ceiling > 0 {
		return min(high, ceiling)
	}
	return high
}

// fit limits the prefetch of a throttled pool to about twice the runs that have started or may
// start within a second. The rest stay in the queue, in order and available to other instances.
// Each change needs a new consumer, so the steps are large. A pool with keys has to read further
// ahead, and has no such limit.
func (t *poolThrottle) fit(begun int) {
	if t.gate == nil || t.pool.Fair != "" {
		return
	}
	limit := t.gate.Limit()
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

// inspect returns the state of the pool's throttle, or nil if it has none.
func (t *poolThrottle) inspect() *supervisor.Throttle {
	if t.gate == nil {
		return nil
	}
	seen := t.gate.Inspect()
	seen.Waiting, seen.NextStart = t.waiting.Load(), t.gate.Delay().NextStart
	return seen
}

package actors

import (
	"math"
	"time"

	"github.com/magne-actors/magne-actors/task"
)

// This file tracks the signs of life of running tasks: progress reports and declared time limits.

// aliveUnit is the resolution of run.alive. With it, 32 bits hold 13 years, and a run needs no more
// memory.
const aliveUnit = 100 * time.Millisecond

// aliveFor records that the task counts as alive from now until d has passed.
func (x *run) aliveFor(d time.Duration) {
	units := uint32(min(time.Since(x.beganAt)/aliveUnit+d/aliveUnit+1, math.MaxUint32))
	for old := x.alive.Load(); old < units && !x.alive.CompareAndSwap(old, units); {
		old = x.alive.Load()
	}
}

// Limited implements process.LimitObserver.
func (t *taskContext) Limited(limit time.Duration) { t.run.aliveFor(limit) }

// aliveUntil returns the time of the task's last progress report or the end of its time limit,
// whichever is later. It returns zero if the task has neither.
func (p *pool) aliveUntil(x *run, m *task.Message) (until time.Time) {
	d := time.Duration(x.alive.Load()) * aliveUnit
	if o := p.processes.options.Load(); o != nil {
		d = max(d, o.Timeout.Soft, o.Timeout.Hard)
	}
	if d > 0 {
		until = x.beganAt.Add(d)
	}
	return later(until, m.Deadline)
}

// Overdue returns how many tasks of a pool have shown no sign of life for longer than limit, and the
// oldest of them. The time is counted from the task's start, its last progress report or the end of
// its time limit, whichever is latest. Like Tasks, Overdue asks no actor.
func (s *System) Overdue(pool string, limit time.Duration) (count int, oldest Task) {
	p, err := s.pools.find(pool)
	if err != nil {
		return 0, Task{}
	}
	before := time.Now().Add(-limit)
	p.running(func(x *run, m *task.Message) {
		if x.waits.Load() || !x.beganAt.Before(before) || !p.aliveUntil(x, m).Before(before) {
			return
		}
		count++
		if count == 1 || x.beganAt.Before(oldest.Since) {
			oldest = *x.shown(m)
		}
	})
	return count, oldest
}

// AliveUntil returns the latest sign of life among the running tasks of a pool: a progress report, or
// the end of a time limit, which may be in the future. It returns zero if there is none. Like Tasks,
// it asks no actor.
func (s *System) AliveUntil(pool string) (until time.Time) {
	if p, err := s.pools.find(pool); err == nil {
		p.running(func(x *run, m *task.Message) {
			if !x.waits.Load() {
				until = later(until, p.aliveUntil(x, m))
			}
		})
	}
	return until
}

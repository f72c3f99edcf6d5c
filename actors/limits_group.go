package actors

import (
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/credit"
)

// This file enforces Size.Running, the limit on the tasks that the pools with one Size.Share run together.

// groupSlots returns the slots of the pool's group, or nil if it has no limit.
func (pl *poolLimits) groupSlots() *credit.Slots {
	if !pl.pool.hasGroupLimit() {
		return nil
	}
	return pl.pool.scaling.groups.Slots(pl.pool.groupLimit().Share)
}

func (p *Pool) hasGroupLimit() bool { return p.groupLimit().Running > 0 }

// groupLimit returns the pool's Share and Running, which cannot change while its tasks hold slots.
func (p *Pool) groupLimit() Size {
	limit := Size{Share: p.Share, Running: p.Running}
	if p.Size != nil {
		limit = Size{Share: p.Size.Share, Running: p.Size.Running}
	}
	if limit.Share == "" || limit.Running <= 0 {
		return Size{}
	}
	return limit
}

// enterPool acquires what all tasks of the pool need: a slot of its group, and a permit of its throttle.
func (lm *limiter) enterPool(l *waitQueue) bool {
	p := lm.pool
	slots := p.limits.groupSlots()
	if slots == nil {
		return lm.enterThrottle(l)
	}
	if !slots.Acquire(p.Name, p.groupLimit().Running, time.Now(), p.wakeRouter) {
		lm.wantsSlot = true
		lm.workers.alarm.within(recheckAfter)
		return false
	}
	if !lm.enterThrottle(l) {
		slots.Release()
		return false
	}
	return true
}

// withdrawIfServed ends a dispatch. A pool that was not refused a slot in it gives up its turn.
func (lm *limiter) withdrawIfServed() {
	if slots := lm.pool.limits.groupSlots(); slots != nil && !lm.wantsSlot {
		slots.Withdraw(lm.pool.Name)
	}
	lm.wantsSlot = false
}

package actors

import (
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/credit"
)

// This file has a pool take more than its workers run at once while its tasks are short, so
// that none of them waits for the broker or for its pipe: as much as is done in a moment, and
// what takes longer than expected goes back.

// UsualRise is the Pool.Rise of a pool whose watermarks nobody has chosen: more makes none faster.
const UsualRise = 1000

const (
	fetchFor = 100 * time.Millisecond // as much work may wait in this process
	aheadFor = 5 * time.Millisecond   // and at a worker process
	paceLook = time.Second            // between two looks at a pool that takes more
	calmFor  = 30                     // looks until a pool without work takes less

	// fetchBytes bounds the bodies that wait in this process because the pool is quick.
	fetchBytes = 8 << 20
)

// pace follows the speed of a pool. It belongs to the router.
type pace struct {
	credit.Pace
	pool    *pool
	workers *dispatcher
	tell    func(message any) // sends to the router
	pauses  int64             // of the watermark, at the last measurement
	size    int               // of a body, a moving average
	looking bool              // a look is due
	calm    int               // looks without anything that waits
}

// done is told of the end of each task.
func (c *pace) done(x *run) {
	c.size += (len(x.message.Body) - c.size) / 8
	if !c.Done(x.ended) {
		return
	}
	c.workers.setAhead(c.worth(aheadFor))
	l, pauses := c.pool.limits.Load(), c.pool.generation.Load().watermark.Pauses()
	if want := l.wanted(c.worth(fetchFor)); want >= 2*l.high && pauses != c.pauses {
		c.follow(want, l)
	}
	c.pauses = pauses
}

// worth is how many tasks are worth having at hand for that time. A pool that runs one at a
// time keeps the order of its queue, which a change of the prefetch and a full pipe would not.
func (c *pace) worth(d time.Duration) int {
	if c.pool.Slots == 1 && c.pool.size.Load() == 1 {
		return 0
	}
	return min(c.In(d), fetchBytes/max(c.size, 1))
}

// wanted is the high watermark for a pool that finishes n tasks in a moment.
func (l *limits) wanted(n int) int { return max(l.base, min(l.base+n, l.rise)) }

// follow moves the high watermark.
func (c *pace) follow(high int, old *limits) {
	l := newLimits(high, old.rise, slotsOf(c.pool))
	l.base = old.base
	if c.pool.limits.CompareAndSwap(old, l) { // else an operator was quicker
		c.pool.log.Debug("watermarks follow the speed of the pool", "high", l.high, "low", l.low, "per_second", int(c.PerSecond))
		l.tell(c.pool)
		c.watch()
	}
}

// tell has everybody go by new limits.
func (l *limits) tell(p *pool) {
	p.toRouter(l)
	p.send(p.broker, &intakeChanged{pool: p})
}

// watch looks at the speed now and then: tasks that take long do not tell of themselves.
func (c *pace) watch() {
	if l := c.pool.limits.Load(); !c.looking && l.high > l.base {
		c.looking = true
		time.AfterFunc(paceLook, func() { c.tell(&lookAtPace{}) })
	}
}

// look lowers the watermark of a pool that has become slow, and of one that has had nothing to
// do for a while.
func (c *pace) look() {
	c.looking = false
	c.Look(time.Now())
	l := c.pool.limits.Load()
	if c.calm++; c.workers.others() > int(c.pool.throttle.waiting.Load()) {
		c.calm = calmFor
	}
	if want := l.wanted(c.worth(fetchFor)); (2*want <= l.high || want == l.base) && c.calm >= calmFor {
		c.calm = 0
		c.follow(want, l)
	}
	c.watch()
}

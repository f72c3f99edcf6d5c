package actors

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/supervisor"
)

// RateLimits limit how often tasks start, by task name, over all pools that share them. Unlike a
// [Throttle], they apply to one System only, and can be set for any task while its pool runs. This is
// the meaning of Celery's rate_limit. The methods do not block, and are safe for concurrent use.
type RateLimits struct {
	// Name returns the task name of a delivery, or "" if no limit applies to it. Routers call it
	// while any limit is set, so it must not block.
	Name func(*broker.Delivery) string

	active atomic.Bool // whether any limit is set
	// Mutex: the routers of several pools share the limits. It is held only to access the map.
	mu     sync.Mutex
	byName map[string]rateLimit
}

type rateLimit struct {
	gap  time.Duration // the least time between two starts
	next time.Time     // the earliest time of the next start
}

// Set limits a task to perSecond starts, evenly spaced. With 0 it removes the limit.
func (r *RateLimits) Set(name string, perSecond float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byName == nil {
		r.byName = map[string]rateLimit{}
	}
	delete(r.byName, name)
	if perSecond > 0 {
		const longest = 100 * 365 * 24 * float64(time.Hour) // keeps a Duration from overflowing
		r.byName[name] = rateLimit{gap: time.Duration(min(float64(time.Second)/perSecond, longest))}
	}
	r.active.Store(len(r.byName) > 0)
}

func (r *RateLimits) isActive() bool { return r != nil && r.active.Load() }

// of returns the limit of a task, or the zero value if it has none.
func (r *RateLimits) of(name string) rateLimit {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byName[name]
}

// count records that the task of d starts now.
func (r *RateLimits) count(d *broker.Delivery) {
	if !r.isActive() {
		return
	}
	name := r.Name(d)
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if l, limited := r.byName[name]; limited {
		// next is in the future if another pool has started the task at the same moment.
		l.next = now.Add(max(l.next.Sub(now), 0) + l.gap)
		r.byName[name] = l
	}
}

// refund takes back the count for a task that did not start.
func (r *RateLimits) refund(d *broker.Delivery) {
	if !r.isActive() {
		return
	}
	name := r.Name(d)
	r.mu.Lock()
	defer r.mu.Unlock()
	if l, limited := r.byName[name]; limited {
		l.next = l.next.Add(-l.gap)
		r.byName[name] = l
	}
}

// wasUnreadable reports whether the worker of an application could not decode the message, for example
// because its signature is wrong. An error of a task has a traceback.
func (v *disposition) wasUnreadable() bool { return v.kind == "DecodeError" && v.traceback == "" }

// rateLimitName is the name under which a pool reports its RateLimits in place of a throttle.
const rateLimitName = "rate_limit"

// inspectRateLimits returns the state of the pool's RateLimits, or nil if none is set.
func (pl *poolLimits) inspectRateLimits() *supervisor.Throttle {
	if !pl.pool.RateLimits.isActive() {
		return nil
	}
	return &supervisor.Throttle{Name: rateLimitName, Waiting: pl.throttle.waiting.Load()}
}

// heldRuns holds the runs that wait for their rate limit, by task name. They are kept apart so that
// other runs can pass them. Only the router uses it.
type heldRuns map[string]*waitQueue

func (h heldRuns) len() (n int) {
	for _, l := range h {
		n += l.n
	}
	return n
}

// toDefer returns the task with the most held runs.
func (h heldRuns) toDefer() (name string) {
	most := 0
	for each, l := range h {
		if l.n > most {
			name = each
			most = l.n
		}
	}
	return name
}

// holdBack moves runs from the front of l to lm.held while their rate limit is used up.
func (lm *limiter) holdBack(l *waitQueue) {
	for limits := lm.pool.RateLimits; l.n > 0 && limits.isActive(); {
		name := limits.Name(l.head.message)
		wait := time.Until(limits.of(name).next)
		if wait <= 0 {
			break
		}
		if lm.held[name] == nil {
			lm.held[name] = new(waitQueue)
		}
		lm.held[name].push(l.pop())
		lm.workers.alarm.within(min(wait, recheckAfter))
	}
}

// releaseHeld returns the held runs of each task that may start again to their wait queues. The first
// one starts, and holdBack takes the others out again.
func (lm *limiter) releaseHeld() {
	maps.DeleteFunc(lm.held, func(name string, l *waitQueue) bool {
		if wait := time.Until(lm.pool.RateLimits.of(name).next); wait > 0 && l.n > 0 {
			lm.workers.alarm.within(min(wait, recheckAfter)) // the limit may be changed before then
			return false
		}
		for l.n > 0 {
			x := l.tail
			x.leave()
			lm.workers.queueFor(x).insertInOrder(x)
		}
		return true
	})
}

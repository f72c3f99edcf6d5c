package actors

import (
	"maps"
	"math/rand/v2"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/credit"
)

const (
	// reasonTurn marks a run that is deferred before it has started.
	reasonTurn = "turn"
	// newKeyGrace is how long the only waiting run of a key may be held back by a throttle before it
	// is deferred. A new key needs a moment to get its permits.
	newKeyGrace = time.Second
	// pausePerKey is how long deferExcess pauses, for each waiting key, after it has found nothing to
	// defer. It looks at every key, and the router calls it after every task. With 1,000 keys, the pause
	// halves the CPU time of an empty task (BenchmarkRoute).
	pausePerKey = time.Microsecond
)

// deferrer republishes runs whose turn is far away, as retries that use up no attempt. Round-robin
// alone is not enough: a key with many jobs would fill the pool, and the other keys would stay behind
// it in the broker's queue. Only the router uses it.
type deferrer struct {
	pool        *pool
	limiter     *limiter
	limited     limitedTime
	keys        map[subqueueID]*credit.Spacing // keys that have recently had too many runs
	swept       time.Time                      // when expired entries were last removed from keys
	pausedUntil time.Time                      // see pausePerKey
}

// deferExcess defers runs until the pool is down to its low watermark, so that it keeps receiving
// deliveries. It takes them from the lowest priority, and within that from the key with the most
// runs.
func (o *deferrer) deferExcess() {
	count := &o.limiter.ledger.count
	for count[waiting]+count[assigned]+count[awaitingRetry] > o.pool.watermarks.Load().low {
		now := time.Now()
		if now.Before(o.pausedUntil) {
			o.limiter.workers.alarm.within(o.pausedUntil.Sub(now))
			return
		}
		if !o.deferOne(now) {
			o.pausedUntil = now.Add(time.Duration(len(o.limiter.fair.subqueues)) * pausePerKey)
			return
		}
	}
}

// deferOne defers the run whose turn is furthest away. It reports false if no run should be deferred.
func (o *deferrer) deferOne(now time.Time) bool {
	l, outranked := o.limiter.fair.toDefer()
	if l == nil || o.pool.burst != nil || o.pool.Retry.Delay == DelayMemory || !o.pool.delays.usable(now) {
		return false // waiting in this process would free no room
	}
	nextStart := l.refusal.until.Sub(now)
	usedUp := l.refusal.byKey && nextStart > newKeyGrace
	mayStartSoon := o.pool.limits.throttle.waiting.Load() == 0 || l.head.deliveries[0].age() < newKeyGrace
	if l.keyRuns == 1 && !outranked && !usedUp && mayStartSoon {
		return false
	}
	id := l.subqueueID
	waitsForTaskLimit := l.n != 1 && l.isLimited()
	if l.keyRuns > l.n && !waitsForTaskLimit { // the run waits for its key's turn
		id = id.wholeKey()
	}
	slots, gap := o.speed(id)
	wait, ok := o.spacing(id, now).Next(now, slots, gap, o.limiter.fair.isKeyed(id), rand.Float64())
	if usedUp {
		wait = max(wait, min(nextStart, credit.LongestDeferral))
	} else if !ok {
		o.limiter.workers.alarm.within(recheckAfter)
		return false
	}
	o.deferRun(l.tail, wait)
	return true
}

// speed returns how many tasks of a key can run concurrently, and the minimum time between two
// starts.
func (o *deferrer) speed(id subqueueID) (slots int, gap time.Duration) {
	slots = int(o.pool.size.Load()) * o.pool.workerSlots()
	apply := func(t Throttle) {
		if t.Running > 0 {
			slots = min(slots, t.Running)
		}
		if t.Rate > 0 {
			gap = max(gap, time.Duration(float64(time.Second)/t.Rate))
		}
	}
	if gate := o.pool.limits.throttle.gate; gate != nil {
		apply(gate.Limit())
	}
	if t := id.limit.throttle; t != nil {
		apply(t.gate.Limit())
	}
	return slots, gap
}

func (o *deferrer) spacing(key subqueueID, now time.Time) *credit.Spacing {
	if now.Sub(o.swept) > time.Second {
		o.swept = now
		maps.DeleteFunc(o.keys, func(_ subqueueID, s *credit.Spacing) bool { return s.Over(now) })
	}
	if o.keys[key] == nil {
		o.keys[key] = credit.NewSpacing(now)
	}
	return o.keys[key]
}

// done records the duration of a finished task, from which the delays of its key are estimated.
func (o *deferrer) done(x *run) {
	if len(o.keys) == 0 || o.limiter.fair == nil || x.task.Load() == nil {
		return
	}
	// Lower priorities of the key do not run while this one does, so they use this duration too.
	id := o.limiter.fair.idOf(x)
	for priority := range int(id.priority) + 1 {
		id.priority = uint8(priority)
		if s := o.keys[id]; s != nil {
			s.Ended(x.endedAt.Sub(x.beganAt))
		}
		if s := o.keys[id.wholeKey()]; s != nil && x.limit != nil {
			s.Ended(x.endedAt.Sub(x.beganAt))
		}
	}
}

// refresh republishes the runs that have waited for a limit for longer than old, which moves them to
// the end of the queue. Otherwise a slow limit would make the pool replace its consumer before each ack
// timeout.
func (o *deferrer) refresh(old time.Duration) {
	hasLimit := o.pool.limits.throttle.gate != nil || o.pool.limits.hasTaskThrottles() || o.limited.isBottleneck()
	if !hasLimit || o.pool.limits.throttle.waiting.Load() == 0 {
		return
	}
	o.limiter.ledger.each(func(x *run) {
		if x.location == waiting && x.lease == nil && x.deliveries[0].age() >= old {
			o.limiter.refreshing = true
			o.deferRun(x, 0)
		}
	})
}

// limitedAfter is how long workers must have been idle because of a rate limit before runs are deferred.
const limitedAfter = time.Second

// limitedTime measures whether runs wait for their rate limit or for a worker. It rises while a worker
// is free and runs are held, and falls at other times.
type limitedTime struct {
	sum     time.Duration
	limited bool // the state since at
	at      time.Time
}

func (t *limitedTime) note(limited bool, now time.Time) {
	passed := min(now.Sub(t.at), 2*limitedAfter)
	if t.limited {
		t.sum = min(t.sum+passed, 2*limitedAfter)
	} else {
		t.sum = max(t.sum-passed, 0)
	}
	t.limited = limited
	t.at = now
}

func (t *limitedTime) isBottleneck() bool { return t.sum >= limitedAfter }

// deferHeld defers the held runs that the pool has no room for. Otherwise they would use up its
// prefetch, and other tasks would wait behind them in the broker's queue. It leaves runs alone that
// mostly wait for a worker, because deferring changes their order.
func (o *deferrer) deferHeld() {
	held := o.limiter.held
	p := o.pool
	if !p.RateLimits.isActive() {
		return
	}
	o.limited.note(len(held) > 0 && o.limiter.ledger.count[assigned] < int(p.up.Load())*p.workerSlots(), time.Now())
	if len(held) == 0 || !o.limited.isBottleneck() || p.burst != nil || p.Retry.Delay == DelayMemory {
		return
	}
	room := max(p.watermarks.Load().low-int(p.size.Load())*p.workerSlots(), 0)
	for now, n := time.Now(), held.len(); n > room && p.delays.usable(now); n-- {
		name := held.toDefer()
		spacing := o.spacing(subqueueID{key: name}, now)
		spacing.Ended(0) // the limit sets the pace, however long the tasks take
		wait, ok := spacing.Next(now, 1, p.RateLimits.of(name).gap, false, rand.Float64())
		if !ok {
			return
		}
		o.deferRun(held[name].tail, wait)
	}
}

func (o *deferrer) deferRun(x *run, wait time.Duration) {
	x.leave()
	x.disposition = new(turnDisposition(x, wait))
	o.limiter.router.conclude(x)
	o.limiter.workers.count()
}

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
)

// deferrer republishes runs whose turn is far away, as retries that use up no attempt. Round-robin
// alone is not enough: a key with a backlog would fill the pool, and the other keys would stay behind
// it in the broker's queue. Only the router uses it.
type deferrer struct {
	pool        *pool
	workers     *dispatcher
	republisher *republisher
	keys        map[subqueueID]*credit.Spacing // keys that have recently had too many runs
	swept       time.Time                      // when expired entries were last removed from keys
}

// deferExcess defers runs until the pool is down to its low watermark, so that it keeps receiving
// deliveries. It takes them from the lowest priority, and within that from the key with the most
// runs.
func (o *deferrer) deferExcess() {
	count := &o.workers.ledger.count
	for count[waiting]+count[assigned]+count[onHold] > o.pool.limits.Load().low {
		l, outranked := o.workers.fair.toDefer()
		now := time.Now()
		if l == nil || o.pool.burst != nil || o.pool.Retry.Delay == DelayMemory || !o.pool.delays.usable(now) {
			return // waiting in this process would free no room
		}
		if l.n == 1 && !outranked && (o.pool.throttle.waiting.Load() == 0 || l.head.deliveries[0].age() < newKeyGrace) {
			return
		}
		slots, gap := o.speed()
		wait, ok := o.spacing(l.subqueueID, now).Next(now, slots, gap, rand.Float64())
		if !ok {
			o.workers.alarm.within(o.pool, recheckAfter)
			return
		}
		o.deferRun(l.tail, wait)
	}
}

// speed returns how many tasks of a key can run concurrently, and the minimum time between two
// starts.
func (o *deferrer) speed() (slots int, gap time.Duration) {
	slots = int(o.pool.size.Load()) * o.pool.Slots
	if gate := o.pool.throttle.gate; gate != nil {
		t := gate.Limit()
		if t.Running > 0 {
			slots = min(slots, t.Running)
		}
		if t.Rate > 0 {
			gap = time.Duration(float64(time.Second) / t.Rate)
		}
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
	if len(o.keys) == 0 || x.task.Load() == nil {
		return
	}
	// Lower priorities of the key do not run while this one does, so they use this duration too.
	id := o.workers.fair.idOf(x)
	for priority := range int(id.priority) + 1 {
		if s := o.keys[subqueueID{uint8(priority), id.key}]; s != nil {
			s.Ended(x.ended.Sub(x.began))
		}
	}
}

// refresh republishes the runs of a throttled pool that have waited for longer than old, which moves
// them to the end of the queue. Requeueing them before each ack timeout would reach the queue's
// delivery limit, whereas a republished message starts with a count of zero.
func (o *deferrer) refresh(old time.Duration) {
	if o.pool.throttle.gate == nil {
		return
	}
	o.workers.ledger.each(func(x *run) {
		if x.stage == waiting && x.deliveries[0].age() >= old {
			o.workers.refreshing = true
			o.deferRun(x, 0)
		}
	})
}

func (o *deferrer) deferRun(x *run, wait time.Duration) {
	x.leave()
	x.verdict = verdict{action: retryIt, reason: reasonTurn, attempt: attemptOf(x.message), after: wait, uncounted: true}
	o.republisher.begin(x)
	o.workers.count()
}

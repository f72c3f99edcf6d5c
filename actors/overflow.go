package actors

import (
	"maps"
	"math/rand/v2"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/credit"
)

const (
	// reasonTurn is that of a run that is put off before it has begun.
	reasonTurn = "turn"
	// patience is how long the only run of a key keeps its room while a throttle holds it back.
	// A new key needs a moment to get its parts.
	patience = time.Second
)

// overflow puts off runs whose turn is far away, as retries that use up no attempt. Turns alone
// would not do: a key with a backlog fills the pool, and the others stay behind it in the
// queue. It belongs to the router.
type overflow struct {
	pool    *pool
	workers *dispatcher
	copies  *copies
	keys    map[laneID]*credit.Spacing // that have had too many runs of late
	swept   time.Time                  // when those were last looked through
}

// thin keeps the pool at its low watermark, where it goes on taking deliveries, at the expense
// of the lowest priority, and within that of the keys that have most.
func (o *overflow) thin() {
	count := &o.workers.ledger.count
	for count[waiting]+count[assigned]+count[onHold] > o.pool.limits.Load().low {
		l, outranked := o.workers.turns.toDefer()
		now := time.Now()
		if l == nil || o.pool.burst != nil || o.pool.Retry.Delay == DelayMemory || !o.pool.delays.usable(now) {
			return // a wait in this process makes no room
		}
		if l.n == 1 && !outranked && (o.pool.throttle.waiting.Load() == 0 || l.head.deliveries[0].age() < patience) {
			return
		}
		slots, gap := o.speed()
		wait, ok := o.spacing(l.laneID, now).Next(now, slots, gap, rand.Float64())
		if !ok {
			o.workers.alarm.within(o.pool, lookAgain)
			return
		}
		o.putOff(l.tail, wait)
	}
}

// speed is how many tasks of a key can run at once, and the least time between two starts.
func (o *overflow) speed() (slots int, gap time.Duration) {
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

func (o *overflow) spacing(key laneID, now time.Time) *credit.Spacing {
	if now.Sub(o.swept) > time.Second {
		o.swept = now
		maps.DeleteFunc(o.keys, func(_ laneID, s *credit.Spacing) bool { return s.Over(now) })
	}
	if o.keys[key] == nil {
		o.keys[key] = credit.NewSpacing(now)
	}
	return o.keys[key]
}

// done is told of the end of each task.
func (o *overflow) done(x *run) {
	if len(o.keys) == 0 || x.task.Load() == nil {
		return
	}
	// Tasks of a lower priority do not run while this one's do, so they learn from it as well.
	id := o.workers.turns.idOf(x)
	for priority := range int(id.priority) + 1 {
		if s := o.keys[laneID{uint8(priority), id.key}]; s != nil {
			s.Ended(x.ended.Sub(x.began))
		}
	}
}

// refresh sends what has waited so long in a throttled pool to the end of its queue. Handed back
// before each ack timeout it would reach the queue's delivery limit; a copy starts anew.
func (o *overflow) refresh(old time.Duration) {
	if o.pool.throttle.gate == nil {
		return
	}
	o.workers.ledger.each(func(x *run) {
		if x.stage == waiting && x.deliveries[0].age() >= old {
			o.workers.refreshing = true
			o.putOff(x, 0)
		}
	})
}

func (o *overflow) putOff(x *run, wait time.Duration) {
	x.leave()
	x.verdict = verdict{action: retryIt, reason: reasonTurn, attempt: attemptOf(x.message), after: wait, uncounted: true}
	o.copies.begin(x)
	o.workers.count()
}

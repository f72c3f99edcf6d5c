package monitor

import (
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/program/health"
)

// quiet decides when to ask the broker for queue lengths. Only the prober's goroutine uses it.
type quiet struct {
	asked  time.Time
	queues map[string]health.Queue // the last answer
	stuck  bool                    // a pool was not ready at the last answer, so check again soon
	pools  map[string]still        // by pool name
}

// still is a pool's count of deliveries, and the time since which it has not changed.
type still struct {
	delivered int64
	since     time.Time
}

// due reports whether to ask the broker now. That is so every probeAnyway, and when a consuming pool
// with room has received nothing since the last check although it recently did or messages are
// waiting in its own queue. Idle pools therefore put little load on the broker.
func (q *quiet) due(now time.Time, pools []actors.PoolStats) bool {
	due := now.Sub(q.asked) >= probeAnyway || q.stuck
	next := make(map[string]still, len(pools))
	for i := range pools {
		p := &pools[i]
		s, known := q.pools[p.Pool]
		if !known || s.delivered != p.Delivered {
			s = still{p.Delivered, now}
		}
		due = due || !s.since.Equal(now) && p.Consuming && !p.Paused && (q.queues[p.Queue].Ready > 0 || now.Sub(s.since) <= probeAnyway)
		next[p.Pool] = s
	}
	q.pools = next
	if due {
		q.asked = now
	}
	return due
}

// answered records the broker's answer and the report made from it.
func (q *quiet) answered(a health.Answer, r health.Report) {
	q.queues = a.Queues
	q.stuck = false
	for _, p := range r.Pools {
		q.stuck = q.stuck || p.State == health.Unconfirmed || p.State == health.Hung || p.State == health.Connecting && !p.Ready
	}
}

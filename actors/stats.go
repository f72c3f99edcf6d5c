package actors

import (
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/supervisor"
)

// PoolStats are the figures of one pool. Counters count from the start of the
// pool.
type PoolStats struct {
	Pool      string
	Queue     string
	DeadQueue string // the name of its dead-letter queue; "" if it has none

	Consuming bool // its consumer is there
	Paused    bool // by the watermark
	Suspended bool // by an operator
	Parked    bool // it gave up

	Liveness Liveness // the state of its consumer, and its evidence

	High, Low                                     int64
	Rise                                          int64 // what High follows the speed of the pool up to; 0: it stays
	InFlight, Queued, Running, Workers, Abandoned int64 // as of now
	Size                                          int64 // workers that it is to have; Workers of them are up

	Pauses       int64 // by the watermark
	Delivered    int64
	Acked        int64 // tasks that are done
	Expired      int64 // acked without a run: it was too late
	Requeued     int64 // given back to the queue
	Retried      int64 // acked after a copy for the next attempt was confirmed
	DeadLettered int64 // acked after a copy for the dead-letter queue was confirmed
	Lost         int64 // their consumer died before the settlement; the broker delivers them again

	Adopted         int64 // came again while their task ran; settled when it ended
	ResultAfterLoss int64 // tasks that ended when their delivery was lost and had not come again
	Recalled        int64 // came again when their task was done; settled with its result, not run
	Duplicates      int64 // published twice; acked with the other one, in none of the counters above
	Orphans         int64 // tasks that run as of now although their delivery is lost

	Copies      int64     // of InFlight: the task has ended, and its copy (a retry, a dead letter) is not confirmed
	CopiesSince time.Time // since when none of them was confirmed; zero: there are none

	Answered   int64 // calls whose answer has reached a queue
	Unanswered int64 // calls whose answer was dropped, mostly since nobody waits for it any more

	Sent        int64 // jobs of tasks and next steps of chains that the broker has taken
	Undelivered int64 // those that had no way to their queues, and became dead letters

	Suspects    int64 // of Queued: they wait to run alone, see Pool.Quarantine
	Quarantined int64 // runs of suspects, alone
	Cleared     int64 // of those, that succeeded
	Convicted   int64 // of those, under which the worker has died and that are dead letters for it

	Throttle *supervisor.Throttle // nil: it has none
	PutOff   int64                // acked without a run, after a copy for a later turn was confirmed

	// AloneIn names the pool in which a message that is suspected of ending the instance runs
	// alone, or waits to. No pool starts another task meanwhile. Empty: there is none.
	AloneIn string

	Deferred      int64     // tasks that fair queuing has put off and that are not yet due
	DeferredUntil time.Time // when the last of them is due

	Reorders bool // it has fair queuing or priorities, so a new task may overtake the backlog

	Retrying     int64     // retries that this pool has scheduled and that are not yet due
	RetryingHere int64     // of Retrying: they wait in this process, or a worker has published them itself
	NextRetry    time.Time // when the first of Retrying is due

	Outcomes  Outcomes
	Durations Histogram // how long tasks ran
	Waits     Histogram // how long tasks waited to start; only of messages that say when they were sent
}

// Histogram counts durations in buckets.
type Histogram struct {
	Bounds []float64 // seconds: upper bounds of all buckets but the last
	Counts []int64   // one more than Bounds
	Sum    float64   // seconds
}

// bounds are the upper bounds of the durations' buckets.
func bounds() []time.Duration {
	return []time.Duration{
		time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond, 10 * time.Millisecond, 25 * time.Millisecond,
		50 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond, time.Second,
		2500 * time.Millisecond, 5 * time.Second, 10 * time.Second, 30 * time.Second, time.Minute, 5 * time.Minute,
	}
}

// waitBounds are the upper bounds of the buckets for the time spent in the queue.
func waitBounds() []time.Duration {
	return []time.Duration{
		100 * time.Millisecond, time.Second, 2500 * time.Millisecond, 5 * time.Second, 10 * time.Second, 30 * time.Second,
		time.Minute, 2 * time.Minute, 5 * time.Minute, 10 * time.Minute, 30 * time.Minute, time.Hour, 3 * time.Hour, 24 * time.Hour,
	}
}

// durations is a histogram that any goroutine may add to.
type durations struct {
	bounds []time.Duration
	counts []atomic.Int64
	sum    atomic.Int64 // microseconds: a million waits of three hours would overflow nanoseconds
}

func (h *durations) setBounds(b []time.Duration) {
	h.bounds, h.counts = b, make([]atomic.Int64, len(b)+1)
}

// add is a scan: most tasks are in the first buckets or take so long that the
// scan does not matter.
func (h *durations) add(d time.Duration) {
	i := 0
	for i < len(h.bounds) && d > h.bounds[i] {
		i++
	}
	h.counts[i].Add(1)
	h.sum.Add(int64((d + time.Microsecond/2) / time.Microsecond))
}

func (h *durations) read() Histogram {
	r := Histogram{Sum: float64(h.sum.Load()) / 1e6}
	for _, b := range h.bounds {
		r.Bounds = append(r.Bounds, b.Seconds())
	}
	for i := range h.counts {
		r.Counts = append(r.Counts, h.counts[i].Load())
	}
	return r
}

// counters are the settlements of a pool by what they meant, written by its
// router.
type counters struct {
	delivered, acked, requeued, retried, dead, lost atomic.Int64
	adopted, resultAfterLoss, recalled, duplicates  atomic.Int64
	quarantined, cleared, convicted, expired        atomic.Int64
	answered, unanswered, putOff, sent, undelivered atomic.Int64
}

// count counts a settlement of x.
func (c *counters) count(x *run, v broker.Verdict) {
	switch {
	case v.Returns(), x.verdict.reason == reasonReturned:
		c.requeued.Add(1)
	case x.verdict.reason == reasonTurn:
		c.putOff.Add(1)
	case x.verdict.action == retryIt:
		c.retried.Add(1)
	case x.verdict.action == deadLetterIt:
		c.dead.Add(1)
	case x.verdict.reason == reasonExpired:
		c.expired.Add(1)
	default:
		c.acked.Add(1)
	}
}

// Stats are the figures of all pools. It asks no actor.
func (s *System) Stats() []PoolStats {
	var list []PoolStats
	for _, p := range s.pools.all() {
		list = append(list, p.stats())
	}
	return list
}

// Reconnects is how often a connection to the broker was lost.
func (s *System) Reconnects() int64 { return s.status.reconnects.Load() }

func (p *pool) stats() PoolStats {
	c := &p.counters
	s := PoolStats{
		Pool: p.Name, Queue: p.Queue.Name, Consuming: p.live.Load().state == LiveConsuming,
		Suspended: p.suspended.Load() || p.orders.pauseOf(p) != nil, Parked: p.parked.Load(), Queued: p.backlog.Load(),
		Delivered: c.delivered.Load(), Acked: c.acked.Load(), Expired: c.expired.Load(), Requeued: c.requeued.Load(),
		Retried: c.retried.Load(), DeadLettered: c.dead.Load(), Lost: c.lost.Load(),
		Adopted: c.adopted.Load(), ResultAfterLoss: c.resultAfterLoss.Load(), Recalled: c.recalled.Load(), Duplicates: c.duplicates.Load(),
		Suspects: p.suspects.Load(), Quarantined: c.quarantined.Load(), Cleared: c.cleared.Load(), Convicted: c.convicted.Load(),
		Answered: c.answered.Load(), Unanswered: c.unanswered.Load(), Sent: c.sent.Load(), Undelivered: c.undelivered.Load(),
		Throttle: p.throttle.inspect(), PutOff: c.putOff.Load(),
		Orphans: p.orphans.Load(), Durations: p.durations.read(),
	}
	if dead := p.Queue.Dead; dead != nil {
		s.DeadQueue = dead.Name
	}
	limits := p.limits.Load()
	s.Size = p.size.Load()
	s.High, s.Low, s.Rise = int64(limits.high), int64(limits.low), int64(limits.rise)
	if w := p.generation.Load(); w != nil {
		s.InFlight, s.Paused, s.Pauses = w.watermark.Depth(), w.watermark.Paused(), p.pauses.Load()+w.watermark.Pauses()
	}
	for _, w := range p.workers.all() {
		s.Running += w.runs()
		s.Abandoned += w.abandoned.Load()
	}
	s.Workers, s.Liveness = p.up.Load(), p.liveness()
	if owner := p.crashes.alone.Load(); owner != nil {
		s.AloneIn = owner.Name
	}
	s.Reorders = p.Fair != "" || p.Queue.MaxPriority() > 0
	p.outcomes.fill(&s, time.Now())
	s.Copies, s.CopiesSince = p.openCopies.read()
	return s
}

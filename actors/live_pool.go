package actors

import (
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Event types that the runtime adds to those of the supervisors. Connection events have the id
// "broker", and the others have the id of a router.
const (
	EventConnected      supervisor.EventType = "connected"       // a connection to the broker was opened
	EventConnectionLost supervisor.EventType = "connection_lost" // lost, or could not be opened; one of the next four events may precede it
	EventUnreachable                         = supervisor.EventType(broker.FaultUnreachable)
	EventBlackholed                          = supervisor.EventType(broker.FaultSilent)
	EventAuthFailed                          = supervisor.EventType(broker.FaultDenied)
	EventVhostGone                           = supervisor.EventType(broker.FaultVhost)
	EventBlocked        supervisor.EventType = "blocked" // the broker blocks publishers; Error is its reason
	EventUnblocked      supervisor.EventType = "unblocked"

	EventConsuming     supervisor.EventType = "consuming"
	EventNotConsuming  supervisor.EventType = "not_consuming" // Error says why; one of the next six events may precede it
	EventCancelled                          = supervisor.EventType(broker.FaultCancelled)
	EventAckTimeout                         = supervisor.EventType(broker.FaultAckTimeout)
	EventUnknownTag                         = supervisor.EventType(broker.FaultUnknownTag)
	EventTopology                           = supervisor.EventType(broker.FaultTopology)
	EventForbidden                          = supervisor.EventType(broker.FaultForbidden)
	EventChannelClosed                      = supervisor.EventType(broker.FaultChannelClosed)
	EventSuspended     supervisor.EventType = "suspended" // paused by an operator, or parked
	EventDraining      supervisor.EventType = "draining"
	EventLimited       supervisor.EventType = "limited"  // the watermarks were changed
	EventStarved       supervisor.EventType = "starved"  // the consumer receives nothing, although messages wait and the pool has room
	EventFlowing       supervisor.EventType = "flowing"  // a starved consumer receives messages again
	EventTaskOld       supervisor.EventType = "task_old" // a delivery has been unsettled for half of the ack timeout
	EventIsolated      supervisor.EventType = "isolated" // a consumer with such deliveries was replaced by a new one

	EventQuarantined supervisor.EventType = "quarantined" // a task that is suspected of causing a crash runs alone; see Pool.Quarantine
	EventCleared     supervisor.EventType = "cleared"     // the suspect succeeded
	EventConvicted   supervisor.EventType = "convicted"   // the suspect caused a crash while it ran alone, and is now a dead letter
)

// eventOf returns the event type for a router node that has entered the given state.
func eventOf(word string) supervisor.EventType {
	switch word {
	case LiveConsuming:
		return EventConsuming
	case LiveSuspended:
		return EventSuspended
	case LiveDraining:
		return EventDraining
	}
	return EventNotConsuming
}

// transition applies e to the consumer's state and emits the resulting events. Only the broker actor
// calls it.
func (p *pool) transition(e liveEvent) consumerState {
	now := time.Now()
	next, types := p.live.Load().step(e, now)
	p.live.Store(&next)
	for _, t := range types {
		event := supervisor.Event{Type: t, Error: next.cause}
		if !next.next.IsZero() {
			event.Delay = next.next.Sub(now)
		}
		p.emit(event)
	}
	return next
}

// emit reports an event under the id of the pool's router.
func (p *pool) emit(e supervisor.Event) {
	if p.notify != nil {
		e.ID, e.Time = "router:"+p.Name, time.Now()
		p.notify(e)
	}
}

// probe is the result of polling the broker about a pool's queue.
type probe struct {
	at      time.Time
	answer  string
	starved bool
}

// liveness returns the detailed state of the pool's consumer.
func (p *pool) liveness() Liveness {
	var (
		l       = p.live.Load()
		paused  bool
		at      time.Time
		blocked string
		since   time.Time
	)
	if w := p.generation.Load(); w != nil {
		paused, at = w.watermark.Paused(), w.watermark.PausedAt()
	}
	if p.status != nil {
		blocked, since = p.status.blocked()
	}
	c := l.liveness(blocked, since, paused, at)
	if ns := p.arrived.Load(); ns != 0 {
		c.LastDelivery = time.Unix(0, ns)
	}
	if q := p.probed.Load(); q != nil {
		c.LastProbe, c.Probe, c.Starved = q.at, q.answer, q.starved && !q.at.Before(l.since)
	}
	if why := p.unready.Load(); why != nil {
		c.Unready = *why
	}
	if c.Old, c.Isolated = p.old.Load(), p.isolated.Load(); c.Old > 0 {
		c.Oldest = time.Unix(0, p.oldest.Load())
	}
	return c
}

func (p *pool) inspectIntake(n *supervisor.Node, paused bool, at time.Time) {
	c := p.liveness()
	n.Consumer = &c
	if n.State != "up" {
		return
	}
	l := p.live.Load()
	n.State, n.Since = l.nodeState(), &l.since
	if problem := p.problem.Load(); problem != nil {
		n.LastError = *problem
	}
	if l.cause != "" {
		n.LastError = l.cause
	}
	if !l.next.IsZero() {
		n.Until = &l.next
	}
	if paused && l.state == LiveConsuming {
		n.State = LivePaused
		if at.After(l.since) {
			n.Since = &at
		}
	}
	n.Detail = "queue " + p.Queue.Name
	if by := p.heldBy(); by != "" {
		n.Detail += ", " + by
	}
}

// Judged records the result of a readiness check for a pool, so that the tree shows it. unready is
// the reason why the pool is not ready, or "" if it is. Judged does not block, and ignores an unknown
// pool.
func (s *System) Judged(pool, unready string) {
	if p, err := s.pools.find(pool); err == nil {
		p.unready.Store(&unready)
	}
}

// Probed records the result of polling the broker about a pool's queue. starved means that the pool
// receives nothing although it should. A change of starved emits an event, and a starved consumer is
// replaced, with a backoff of up to 30 s. Probed does not block, and ignores an unknown pool.
func (s *System) Probed(pool string, at time.Time, answer string, starved bool) {
	p, err := s.pools.find(pool)
	if err != nil {
		return
	}
	old := p.probed.Swap(&probe{at, answer, starved})
	if starved {
		p.send(p.broker, &starving{p, answer})
	}
	switch was := old != nil && old.starved; {
	case starved && !was:
		p.log.Error("starved: "+answer, "queue", p.Queue.Name) //nolint:sloglint // the finding is the message
		p.emit(supervisor.Event{Type: EventStarved, Error: answer})
	case was && !starved:
		p.log.Info("flowing again", "queue", p.Queue.Name)
		p.emit(supervisor.Event{Type: EventFlowing})
	}
}

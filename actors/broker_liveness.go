package actors

import (
	"maps"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Liveness is the detailed state of a pool's consumer.
type Liveness = supervisor.Consumer

// The values of Liveness.State.
const (
	LiveConnecting    = "connecting"     // no session with the broker, or no answer to basic.consume yet
	LiveConsuming     = "consuming"      // the broker has confirmed the consumer
	LivePaused        = "paused"         // consuming, but the high watermark has been reached
	LiveSuspended     = "suspended"      // paused by an operator, or parked
	LiveBlocked       = "blocked"        // consuming, but the broker blocks publishers, so retries and dead letters wait
	LiveCancelled     = "cancelled"      // the broker has sent basic.cancel
	LiveChannelClosed = "channel_closed" // the broker has closed the channel; Code says why
	LiveFailed        = "failed"         // the broker refuses the queue or the subscription, or abandoned tasks occupy all slots
	LiveDraining      = "draining"
)

// LiveStates returns all values of Liveness.State.
func LiveStates() []string {
	return []string{
		LiveConnecting, LiveConsuming, LivePaused, LiveSuspended, LiveBlocked,
		LiveCancelled, LiveChannelClosed, LiveFailed, LiveDraining,
	}
}

// poolHealth has the evidence from which inspections tell whether a pool works. Any goroutine may read it.
type poolHealth struct {
	consumer atomic.Pointer[consumerState] // written by the broker actor
	isStream atomic.Bool                   // the pool's queue is a stream; written by the broker actor
	arrived  atomic.Int64                  // when the last delivery arrived, in Unix nanoseconds; written by the pump
	problem  atomic.Pointer[string]        // why publishing fails, or nil; written by the router

	// Written by the System's health check.
	probed  atomic.Pointer[probe]  // latest result of polling the broker about the queue
	length  atomic.Pointer[int]    // the ready messages in the queue, or nil if that is unknown
	unready atomic.Pointer[string] // why this pool fails the readiness check
}

// consumerState is what the broker actor knows about a consumer. Each transition creates a new value,
// so inspections can read it safely.
type consumerState struct {
	state string    // a Live constant, but never LivePaused or LiveBlocked, which liveness derives
	since time.Time // when state was entered
	tag   string    // consumer tag
	cause string    // why it is not consuming
	fault broker.Fault
	code  int       // the broker's reply code, or 0
	next  time.Time // time of the next attempt; zero if none is planned
	tries int       // failed attempts since it was last consuming
}

// FaultStore is the Liveness.Fault of a pool that does not consume because of its job store.
const FaultStore = "store"

// FaultAbandoned is the Liveness.Fault of a pool whose slots are all occupied by abandoned tasks.
const FaultAbandoned = "abandoned"

// liveKind is a kind of event in the life of a consumer.
type liveKind uint8

const (
	liveOffline     liveKind = iota // there is no session, or it has ended
	liveTrying                      // the broker is being asked for a consumer
	liveSubscribed                  // the broker has confirmed the consumer
	liveRefused                     // the broker has refused the consumer, or has not responded
	liveEnded                       // the consumer has ended unexpectedly
	liveRetired                     // the consumer is being replaced, or no worker is up yet
	liveHeld                        // the pool is paused or parked
	liveStoreFailed                 // the job store cannot be used
	liveNoSlots                     // abandoned tasks occupy all slots
	liveDrained                     // the pool is shutting down
)

// liveEvent is an input of the consumer's state machine.
type liveEvent struct {
	kind liveKind
	tag  string    // consumer tag, for liveSubscribed
	err  error     // cause, for liveOffline, liveRefused and liveEnded
	next time.Time // time of the next attempt after a failure
}

// step returns the state after e, and the types of the events to emit. LiveDraining is final.
func (l consumerState) step(e liveEvent, now time.Time) (consumerState, []supervisor.EventType) {
	if l.state == LiveDraining {
		return l, nil
	}
	n := l.after(e)
	if n.state != l.state {
		n.since = now
	}
	return n, l.events(n, e)
}

// after returns the state that follows e. It leaves since unchanged.
func (l consumerState) after(e liveEvent) consumerState {
	switch e.kind {
	case liveTrying:
		l.next = time.Time{}
		if l.state == LiveSuspended || l.state == LiveConsuming || l.fault == FaultStore || l.fault == FaultAbandoned {
			return consumerState{state: LiveConnecting, since: l.since}
		}
		return l // keep showing the last failure until the consumer works
	case liveSubscribed:
		return consumerState{state: LiveConsuming, since: l.since, tag: e.tag}
	case liveRetired:
		return consumerState{state: LiveConnecting, since: l.since}
	case liveHeld:
		return consumerState{state: LiveSuspended, since: l.since}
	case liveStoreFailed:
		return consumerState{state: LiveConnecting, since: l.since, cause: e.err.Error(), fault: FaultStore}
	case liveNoSlots:
		return consumerState{state: LiveFailed, since: l.since, cause: e.err.Error(), fault: FaultAbandoned}
	case liveDrained:
		return consumerState{state: LiveDraining, since: l.since, tag: l.tag}
	case liveOffline, liveRefused, liveEnded:
	}
	n := consumerState{state: LiveConnecting, since: l.since, fault: broker.FaultOf(e.err), code: broker.ErrorCode(e.err), next: e.next, tries: l.tries}
	if e.err != nil {
		n.cause = e.err.Error()
		n.tries++
	}
	switch {
	case e.kind == liveRefused:
		n.state = LiveFailed
	case e.kind == liveOffline:
	case n.fault == broker.FaultCancelled:
		n.state = LiveCancelled
	case n.code != 0:
		n.state = LiveChannelClosed
	}
	return n
}

// events returns the event types for a transition from l to n: first the specific fault, then the new
// state.
func (l consumerState) events(n consumerState, e liveEvent) []supervisor.EventType {
	if l.state == "" {
		return nil // the initial state is not reported
	}
	var types []supervisor.EventType
	failed := e.kind == liveRefused || e.kind == liveEnded
	hasSpecificFault := n.fault != broker.FaultNone && n.fault != broker.FaultLost
	isNew := n.fault != l.fault || n.state != l.state || e.kind == liveEnded
	if failed && hasSpecificFault && isNew {
		types = append(types, supervisor.EventType(n.fault))
	}
	if l.nodeState() != n.nodeState() || l.cause != n.cause {
		types = append(types, eventOf(n.nodeState()))
	}
	return types
}

// nodeState returns the state that the router's node shows. A consumer that the broker has ended is
// shown as connecting, because it is being replaced.
func (l consumerState) nodeState() string {
	switch l.state {
	case LiveCancelled, LiveChannelClosed:
		return LiveConnecting
	}
	return l.state
}

// liveness returns l as inspections show it, with consuming refined to blocked or paused. Blocked
// takes precedence, because it can be the cause of the pause: deliveries stay in flight while their
// retries and dead letters cannot be published.
func (l consumerState) liveness(blocked string, since time.Time, paused bool, at time.Time) Liveness {
	c := Liveness{
		State: l.state, Since: l.since, Tag: l.tag, Cause: l.cause,
		Fault: string(l.fault), Code: l.code, NextTry: l.next, Tries: l.tries,
	}
	switch {
	case l.state != LiveConsuming:
	case !since.IsZero():
		c.State = LiveBlocked
		c.Since = later(l.since, since)
		c.Cause = blocked
	case paused:
		c.State = LivePaused
		c.Since = later(l.since, at)
	}
	return c
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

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

// reportState applies e to the consumer's state and emits the resulting events. Only the broker actor
// calls it.
func (p *pool) reportState(e liveEvent) consumerState {
	now := time.Now()
	next, types := p.health.consumer.Load().step(e, now)
	p.health.consumer.Store(&next)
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
		e.ID = "router:" + p.Name
		e.Time = time.Now()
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
		l       = p.health.consumer.Load()
		paused  bool
		at      time.Time
		blocked string
		since   time.Time
	)
	if w := p.generation.Load(); w != nil {
		paused = w.watermark.Paused()
		at = w.watermark.PausedAt()
	}
	if p.status != nil {
		blocked, since = p.status.blocked()
	}
	c := l.liveness(blocked, since, paused, at)
	if ns := p.health.arrived.Load(); ns != 0 {
		c.LastDelivery = time.Unix(0, ns)
	}
	if q := p.health.probed.Load(); q != nil {
		c.LastProbe = q.at
		c.Probe = q.answer
		c.Starved = q.starved && !q.at.Before(l.since)
	}
	if why := p.health.unready.Load(); why != nil {
		c.Unready = *why
	}
	if c.Old, c.Isolated = p.ages.old.Load(), p.ages.isolated.Load(); c.Old > 0 {
		c.Oldest = time.Unix(0, p.ages.oldest.Load())
	}
	return c
}

func (p *pool) inspectIntake(n *supervisor.Node, paused bool) {
	c := p.liveness()
	n.Consumer = &c
	if p.health.isStream.Load() {
		n.Warnings = append(n.Warnings, p.streamWarning())
	}
	if counts := p.outcomes.recorded.Load(); counts != nil {
		n.Backlog = maps.Clone(counts.Backlog)
	}
	if n.State != treenode.Up {
		return
	}
	l := p.health.consumer.Load()
	n.State = l.nodeState()
	if l.state != LiveConsuming { // a working router shows its uptime, however often it pauses or replaces its consumer
		n.Since = &l.since
	}
	if problem := p.health.problem.Load(); problem != nil {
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
	}
	n.Detail = "queue " + p.Queue.Name
	if by := p.heldBy(); by != "" && l.fault != FaultAbandoned && by != l.cause {
		n.Detail += ", " + by
		p.inspectHold(n, by)
	}
}

// inspectHold sets the fields of the router's node that correspond to by, a result of heldBy.
func (p *pool) inspectHold(n *supervisor.Node, by string) {
	switch by {
	case heldParked:
		n.HeldBy = treenode.HeldByParking
	case heldByOperator:
		n.HeldBy = treenode.HeldByOperator
	case heldNoWorkers:
		n.HeldBy = treenode.HeldByNoWorkers
	default:
		if pause := p.overrides.pauseOf(p); pause != nil {
			n.HeldBy = treenode.HeldByFleet
			n.FleetPause = pause.Told()
		}
	}
}

func (p *pool) setProblem(err error) {
	text := err.Error()
	p.health.problem.Store(&text)
}

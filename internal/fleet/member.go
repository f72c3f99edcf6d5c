package fleet

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/fleet/throttle"
	"github.com/magne-actors/magne-actors/internal/restart"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Instance is the running instance that a Member represents in the fleet.
type Instance interface {
	// Offer returns the instance's queues and definitions. It is called after Changed, and about
	// every 5 s. It must not block.
	Offer() Offer
	// Keep receives the persistent pauses and cancelled ids from each new state. If the first state
	// does not arrive in time, it receives an empty Kept. It must not block or modify k.
	Keep(k Kept)
	// Obey executes a command. It is called on its own goroutine. The result must be encodable as
	// JSON. The error wraps supervisor.ErrNotFound if the instance has no such pool.
	Obey(ctx context.Context, c Command) (result any, err error)
}

// Options configure a Member. Dialer and Instance are required.
type Options struct {
	Identity
	Dialer    broker.Dialer
	Instance  Instance
	Operators []string         // broker users that may send commands; by default the member's own user
	Clock     func() time.Time // the wall clock, which may jump at any time; time.Now by default
	OnState   func()           // called after each state or update from a leader; may be nil, and must not block
	Logger    *slog.Logger     // nil disables logging
}

// Member is an instance in its fleet.
type Member struct {
	opts      Options
	id        string
	log       *slog.Logger
	changed   chan struct{} // capacity 1: from reportSoon
	holder    *throttle.Holder
	reports   int64  // number of reports made so far
	peerState *state // the newest state received from a peer instead of the leader, or nil

	offer       Offer       // the offer in the latest report
	offerSeq    int64       // Seq of the report in which the offer last changed
	offerAsked  time.Time   // when Instance.Offer was last called
	offerStale  atomic.Bool // set by Changed
	overrulings []overruling

	mu      sync.Mutex // guards the fields below; Run is their only writer and reads them without it
	copy    *state     // the newest state from a leader; replaced, never modified
	problem string     // why the member has no contact with a leader, or ""
	counts  Counts

	warnings []supervisor.Warning // the warnings of the overrulings that have been raised
	keys     map[string]string    // see keyOf
	troubled []string             // the keys of the copy's schedules that fail or have missed a run
}

// Joining is the problem that a member reports before its first contact with a leader or its first
// failure.
const Joining = "it has not heard of a leader yet"

// New makes a Member. It connects to nothing yet.
func New(o Options) *Member {
	if o.Clock == nil {
		o.Clock = time.Now
	}
	m := &Member{
		opts: o, id: newID(), log: cmp.Or(o.Logger, slog.New(slog.DiscardHandler)), changed: make(chan struct{}, 1),
		copy: emptyState(), problem: Joining,
		counts: Counts{Fires: map[string]int64{}, Refused: map[string]int64{refusedRoute: 0, refusedUser: 0, refusedFormat: 0}},
	}
	m.holder = throttle.NewHolder(m.id, m.reportSoon)
	return m
}

// Changed tells the member that the instance's Offer has changed.
func (m *Member) Changed() {
	m.offerStale.Store(true)
	m.reportSoon()
}

func (m *Member) reportSoon() {
	select {
	case m.changed <- struct{}{}:
	default:
	}
}

// Run takes part in the fleet until ctx ends, then announces its departure within a second and
// returns nil. It can be called again afterwards.
func (m *Member) Run(ctx context.Context) error {
	tries := restart.Series{Backoff: restart.Backoff{Initial: 100 * time.Millisecond, Max: 2 * time.Second, Jitter: 0.5, ResetAfter: beat}}
	var logged broker.Fault
	for {
		tries.Up(time.Now())
		err := m.runSession(ctx)
		if ctx.Err() != nil {
			return nil
		}
		wait := tries.Next(time.Now(), rand.Float64())
		level := slog.LevelWarn
		refused := errors.Is(err, broker.ErrDenied) || errors.Is(err, broker.ErrTopology)
		if refused && tries.Attempts() > 3 { // retry slowly: an operator has to fix this, and the broker logs each attempt
			wait = goneAfter
			level = slog.LevelError
		}
		if fault := broker.FaultOf(err); fault != logged || m.problem == "" || level == slog.LevelError {
			m.log.Log(ctx, level, "not in the fleet: this instance fires no schedules and receives no commands", "err", err)
			logged = fault
		}
		m.locked(func() { m.problem = err.Error() })
		if !errors.Is(err, broker.ErrUnreachable) { // the pools may be able to consume although the member cannot join
			m.applyOverrides()
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return nil
		}
	}
}

// wall returns the time by which schedules fire. It strips the monotonic reading, which would hide a
// jump of the clock.
func (m *Member) wall() time.Time { return m.opts.Clock().Round(0).UTC() }

// locked runs change under the mutex, for fields that other goroutines read.
func (m *Member) locked(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
}

// The reasons for rejecting a fleet message.
const (
	refusedRoute  = "route"
	refusedUser   = "user"
	refusedFormat = "format"
)

// refuse counts a rejected message. Only the 1st, 2nd, 4th, 8th and so on are logged.
func (m *Member) refuse(reason string, d *broker.Delivery, err error) {
	m.locked(func() { m.counts.Refused[reason]++ })
	if n := m.counts.Refused[reason]; n&(n-1) == 0 {
		m.log.Warn("refusing a message to the fleet", "type", d.Type, "err", err, "count", n)
	}
}

// Brief returns the leader's name, the number of members, and the reason if this member has no
// contact with the leader.
func (m *Member) Brief() (leader string, members int, problem string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.copy.Members[m.copy.Leader].Name, len(m.copy.Members), m.problem
}

// Failing returns the error of one of these schedules whose task cannot be sent, or "" if there is
// none.
func (m *Member) Failing(schedules Definitions) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range m.troubledAmong(schedules) {
		if p := m.copy.Progress[m.keyOf(name)]; p.Error != "" {
			return "schedule " + name + ": " + p.Error
		}
	}
	return ""
}

// troubledAmong returns the names of those of the instance's schedules that fail or have missed a
// run. It is called each second, so it does not look at the others. The caller holds m.mu.
func (m *Member) troubledAmong(own Definitions) (names []string) {
	for _, key := range m.troubled {
		if name := nameOf(key); own[name] != nil && m.keyOf(name) == key {
			names = append(names, name)
		}
	}
	return names
}

// Status returns the state of the fleet as this member last received it.
func (m *Member) Status() *Status {
	m.mu.Lock()
	heard := m.copy
	problem := m.problem
	counts := Counts{maps.Clone(m.counts.Fires), maps.Clone(m.counts.Refused)}
	m.mu.Unlock()
	s := heard.status(m.wall())
	s.Self = m.id
	s.Problem = problem
	s.Counts = counts
	return s
}

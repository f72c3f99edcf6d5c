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

// Instance is what a Member speaks for.
type Instance interface {
	// Offer is called after Changed, and about every 5 s. It must not block.
	Offer() Offer
	// Keep is told what is kept, with each new state; and nothing, if the first state does not
	// come in time. It must not block, nor change k.
	Keep(k Kept)
	// Obey carries out a command, on a goroutine of its own. JSON can carry the result. The error
	// wraps supervisor.ErrNotFound if the instance has no such pool.
	Obey(ctx context.Context, c Command) (result any, err error)
}

// Options of a Member. Dialer and Instance are needed.
type Options struct {
	Identity
	Dialer    broker.Dialer
	Instance  Instance
	Operators []string         // users of the broker whose commands count; by default our own
	Clock     func() time.Time // the wall clock, which may be set at any time; time.Now by default
	Logger    *slog.Logger     // nil: silent
}

// Member is an instance in its fleet.
type Member struct {
	opts    Options
	id      string
	log     *slog.Logger
	changed chan struct{} // capacity 1: from reportSoon
	holder  *throttle.Holder
	reports int64  // that were made
	hearsay *state // the newest that other members have told of, or nil

	offer       Offer       // in the latest report
	offerSeq    int64       // of the report in which the offer last changed
	offerAsked  time.Time   // when the instance was last asked for it
	offerStale  atomic.Bool // set by Changed
	overrulings []overruling

	mu      sync.Mutex // Run writes the rest under it, and reads it without
	copy    *state     // the newest that was heard; never changed
	problem string     // why it is not in touch with a leader
	counts  Counts

	warnings []supervisor.Warning // the overrulings that are raised
	keys     map[string]string    // see keyOf
	troubled []string             // the keys of the copy's schedules that fail or have missed a run
}

// Joining is the problem of a member that has had no other yet.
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

// Run takes part in the fleet until ctx ends, says goodbye within a second, and returns nil. It
// may be called again then.
func (m *Member) Run(ctx context.Context) error {
	tries := restart.Series{Backoff: restart.Backoff{Initial: 100 * time.Millisecond, Max: 2 * time.Second, Jitter: 0.5, ResetAfter: beat}}
	var told broker.Fault
	for {
		tries.Up(time.Now())
		err := m.attend(ctx)
		if ctx.Err() != nil {
			return nil
		}
		wait, level := tries.Next(time.Now(), rand.Float64()), slog.LevelWarn
		refused := errors.Is(err, broker.ErrDenied) || errors.Is(err, broker.ErrTopology)
		if refused && tries.Attempts() > 3 { // it takes a person, and the broker logs each attempt
			wait, level = goneAfter, slog.LevelError
		}
		if fault := broker.FaultOf(err); fault != told || m.problem == "" || level == slog.LevelError {
			m.log.Log(ctx, level, "not in the fleet: this instance fires no schedule and hears no command", "err", err)
			told = fault
		}
		m.note(func() { m.problem = err.Error() })
		if !errors.Is(err, broker.ErrUnreachable) { // the pools may get on where we do not
			m.keep()
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return nil
		}
	}
}

// wall is the time by which schedules fire. It has no monotonic reading, which would hide that
// the clock was set.
func (m *Member) wall() time.Time { return m.opts.Clock().Round(0).UTC() }

// note changes what others may read.
func (m *Member) note(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
}

// Why a message is refused.
const (
	refusedRoute  = "route"
	refusedUser   = "user"
	refusedFormat = "format"
)

// refuse counts a message that is not heeded. The log gets the 1st, 2nd, 4th and so on.
func (m *Member) refuse(reason string, d *broker.Delivery, err error) {
	m.note(func() { m.counts.Refused[reason]++ })
	if n := m.counts.Refused[reason]; n&(n-1) == 0 {
		m.log.Warn("refusing a message to the fleet", "type", d.Type, "err", err, "count", n)
	}
}

// Brief is who leads how many, and why the member is not in touch with it, if it is not.
func (m *Member) Brief() (leader string, members int, problem string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.copy.Members[m.copy.Leader].Name, len(m.copy.Members), m.problem
}

// Failing says why the task of one of these schedules cannot be sent, or is "".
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

// Status is the fleet as this member has last heard of it.
func (m *Member) Status() *Status {
	m.mu.Lock()
	heard, problem, counts := m.copy, m.problem, Counts{maps.Clone(m.counts.Fires), maps.Clone(m.counts.Refused)}
	m.mu.Unlock()
	s := heard.status(m.wall())
	s.Self, s.Problem, s.Counts = m.id, problem, counts
	return s
}

package jobstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/database/pooler"
)

// Options configures a Store. store.Options describes the fields.
type Options struct {
	Keep, KeepFailed time.Duration
	Lease            time.Duration
	Name             string
	Logger           *slog.Logger
}

// Store holds the records of jobs. It is safe for concurrent use.
type Store struct {
	db      *pooler.DB
	options Options
	dialect atomic.Pointer[dialect] // nil until the database has been reached
	id      atomic.Pointer[string]  // nil until the schema has been checked
	schema  schemaState

	polls      preparedPolls
	pollOffset time.Duration // see UntilPoll
	changed    chan struct{} // capacity 1; noteChange sends

	locks

	session   session // for SQLite; guarded by writing
	queue     writeQueue
	pace      sweepPace
	outage    atomic.Pointer[Outage]
	recovered atomic.Pointer[time.Time] // when the last outage ended
	damage    atomic.Pointer[error]     // see damage.go
	damaged   chan struct{}             // capacity 1; noteDamage sends
	latency   latency
	waiters   waiters
	early     earlyClaims

	clockOffset atomic.Int64 // see clock.go

	steps     stepQueue
	suspended suspendedState

	// cancelInterrupted makes the sweep call finishCancellations, because no job may be left to cancel again.
	cancelInterrupted atomic.Bool
}

// statementTimeout is how long the database may take for one statement before it counts as down.
const statementTimeout = 10 * time.Second

// New returns a Store without connecting to the database. Use it in place of [Open] if the program
// should start while the database is down.
func New(db *sql.DB, o Options) (*Store, error) {
	if db == nil {
		return nil, errors.New("store: the database is nil")
	}
	if min(o.Keep, o.KeepFailed, o.Lease) < 0 {
		return nil, errors.New("store: Keep, KeepFailed and Lease must not be negative")
	}
	o.Keep = cmp.Or(o.Keep, 24*time.Hour)
	o.KeepFailed = cmp.Or(o.KeepFailed, 30*24*time.Hour)
	o.Lease = cmp.Or(o.Lease, 15*time.Second)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	s := &Store{db: pooler.Wrap(db), options: o, locks: newLocks(db), queue: writeQueue{wake: make(chan struct{}, 1)}}
	s.pollOffset = rand.N(time.Minute)
	s.changed = make(chan struct{}, 1)
	s.damaged = make(chan struct{}, 1)
	s.steps.wake = make(chan struct{}, 1)
	s.steps.unwritten = map[string]int{}
	s.schema = newSchemaState()
	s.suspended.notice = make(chan struct{}, 1)
	return s, nil
}

// Open returns a Store on an SQLite or PostgreSQL database, and creates its tables if necessary. It
// blocks until the database has answered or ctx ends.
func Open(ctx context.Context, db *sql.DB, o Options) (*Store, error) {
	s, err := New(db, o)
	if err == nil {
		err = s.Prepare(ctx)
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// Options returns the options, with the defaults filled in.
func (s *Store) Options() Options { return s.options }

// ID returns the random id that the database got when its tables were created, or "" if the database
// has not been reached yet.
func (s *Store) ID() string {
	if id := s.id.Load(); id != nil {
		return *id
	}
	return ""
}

// Outage describes why the store cannot be used at the moment.
type Outage struct {
	Err   error // the latest error
	Since time.Time
}

// Outage returns the current outage, or nil. It does not block. [Store.Run] ends the outage when the
// database works again.
func (s *Store) Outage() *Outage { return s.outage.Load() }

// Changed returns a channel that receives a value when the outage, the damage, the id or the applied migrations have changed.
func (s *Store) Changed() <-chan struct{} { return s.changed }

func (s *Store) noteChange() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// fail begins or prolongs an outage, unless the error is due to the end of ctx.
func (s *Store) fail(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	next := &Outage{Err: err, Since: time.Now()}
	if errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, pooler.ErrNoConnection) {
		next.Err = fmt.Errorf("the database has not answered within %v: %w", statementTimeout, err)
	}
	if old := s.outage.Load(); old != nil {
		next.Since = old.Since
	}
	if s.outage.Swap(next) == nil {
		s.options.Logger.Error("the job store is unavailable, so its pools start no jobs", "store", s.options.Name, "err", next.Err)
	}
	s.noteChange()
}

func (s *Store) endOutage() {
	if s.outage.Load() != nil {
		s.recovered.Store(new(time.Now()))
		s.outage.Store(nil)
		s.options.Logger.Info("the job store is available again", "store", s.options.Name)
		s.noteChange()
	}
}

// leased reports whether a lease that ends at until is still valid. No instance can renew its leases
// during an outage, so all leases count as valid for a short time afterwards.
func (s *Store) leased(until, now int64) bool {
	at := s.recovered.Load()
	justRecovered := at != nil && time.Since(*at) < s.options.Lease/3
	return until > now || justRecovered
}

func (s *Store) dialectOf(ctx context.Context) (*dialect, error) {
	if d := s.dialect.Load(); d != nil {
		return d, nil
	}
	d, err := detect(ctx, s.db)
	if err != nil {
		return nil, err
	}
	s.dialect.Store(d)
	return d, nil
}

// isPostgres is false until the database has been reached.
func (s *Store) isPostgres() bool {
	d := s.dialect.Load()
	return d != nil && d.postgres
}

// Latency is a histogram of how long claims and outcomes have waited until they were committed.
type Latency struct {
	Count   uint64
	Sum     time.Duration
	Buckets map[float64]uint64 // cumulative counts, by upper bound in seconds
}

// latency has one bucket for each power of two from latencyBase, and one for all longer times.
type latency struct {
	counts [16]atomic.Uint64
	sum    atomic.Int64
}

const latencyBase = 500 * time.Microsecond

func (l *latency) add(took time.Duration) {
	i := 0
	for i < len(l.counts)-1 && took > latencyBase<<i {
		i++
	}
	l.counts[i].Add(1)
	l.sum.Add(int64(took))
}

// Latency returns the latency of the writes so far. It does not block.
func (s *Store) Latency() Latency {
	l := Latency{Sum: time.Duration(s.latency.sum.Load()), Buckets: map[float64]uint64{}}
	for i := range s.latency.counts {
		l.Count += s.latency.counts[i].Load()
		if i < len(s.latency.counts)-1 {
			l.Buckets[(latencyBase << i).Seconds()] = l.Count
		}
	}
	return l
}

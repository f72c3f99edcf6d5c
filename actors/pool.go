package actors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/magne-actors/magne-actors/actors/internal/credit"
	"github.com/magne-actors/magne-actors/internal/guard"
	"github.com/magne-actors/magne-actors/internal/ladder"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
)

// pool is what the actors of one pool share: what was configured, whom to send
// to, and the atomics that an inspection reads.
type pool struct {
	Pool
	node   string // host name, for dead letters
	log    *slog.Logger
	system *supervisor.System
	broker *address // of the broker actor
	router address
	pools  *poolList // all of the System
	stop   *shutdownState
	worker func(i int) actor.Actor // makes a worker actor
	notify func(supervisor.Event)  // nil: nobody listens

	burst func(ctx context.Context, queue string) (ready int, err error) // see Options.Burst

	limits         atomic.Pointer[limits]
	sizing         atomic.Pointer[Size]            // nil: the size does not follow the load
	processOptions atomic.Pointer[process.Options] // of the processes to start
	companion      atomic.Pointer[process.Slot]    // nil: it has none
	suspended      atomic.Bool                     // by an operator
	parked         atomic.Bool                     // its workers or its router gave up
	noWorkers      atomic.Bool                     // no worker has been up since its router started
	leaving        atomic.Bool                     // it is being removed
	gaveUp         atomic.Pointer[error]           // why its part of the tree is down, until that is up again

	// generation is that of the present router. A new router begins with a new one,
	// since the deliveries of the old one go back to the queue.
	generation atomic.Pointer[generation]
	live       atomic.Pointer[consumerState]
	arrived    atomic.Int64          // when the last delivery did; Unix time in ns
	probed     atomic.Pointer[probe] // what the broker has last said of the queue
	unready    atomic.Pointer[string]
	status     *brokerStatus // of the session
	old        atomic.Int64  // deliveries unsettled for half of the ack timeout
	oldest     atomic.Int64  // since when; Unix time in ns
	isolated   atomic.Int64  // consumers that are kept apart for them
	ackTimeout time.Duration
	problem    atomic.Pointer[string] // what goes wrong although the intake works
	decoded    atomic.Bool            // its codec has read a message
	backlog    atomic.Int64
	suspects   atomic.Int64 // of backlog
	settled    atomic.Int64
	size       atomic.Int64 // workers that are wanted
	up         atomic.Int64 // workers
	numbers    atomic.Int64 // of runs
	pauses     atomic.Int64 // of the watermarks of earlier routers
	workers    workerTable
	ledger     atomic.Pointer[ledger] // of the present router
	drained    chan struct{}          // closed by the router when its drain is complete

	overrides *fleetOverrides
	declared  atomic.Pointer[scheduleSet] // the schedules of its newest worker process
	throttle  poolThrottle

	ladder  *delayQueues
	shares  *credit.Shares
	crashes *crashEvidence
	delays  poolDelays

	results     *results     // of the present router, and left to the next one
	orphans     atomic.Int64 // running tasks whose delivery is lost
	unconfirmed unconfirmedCount

	counters  counters
	durations durations
	outcomes  outcomes
}

// address holds the PID of an actor's current incarnation.
type address struct{ pid atomic.Pointer[actor.PID] }

// limits holds the current watermarks of a pool. A value is never changed; it is replaced.
type limits struct {
	high, low int
	base      int // the high watermark without the increase from adaptive prefetch
	rise      int // see Pool.Rise
}

// newLimits returns limits with the default low watermark for a pool with that many slots in total.
func newLimits(high, rise, slots int) *limits {
	low := (high + 1) / 2
	if rise > 0 { // the user has not set the watermarks, so they must not leave a slot idle
		low = max(low, slots-1)
	}
	return &limits{high: high, low: min(low, high-1), base: high, rise: rise}
}

// slotsOf returns how many tasks a pool can run concurrently at its largest size.
func slotsOf(p *pool) int {
	if size := p.sizing.Load(); size != nil {
		return size.Max * p.Slots
	}
	return int(p.size.Load()) * p.Slots
}

// shutdownState records that the System is shutting down. It outlives a restarting actor.
type shutdownState struct{ draining atomic.Bool }

func (p *pool) send(to *address, message any) {
	if pid := to.pid.Load(); pid != nil {
		p.system.Send(pid, message)
	}
}

func (p *pool) toRouter(message any) { p.send(&p.router, message) }

// isDraining reports whether the pool has stopped consuming for good, because of a shutdown or its
// removal.
func (p *pool) isDraining() bool { return p.stop.draining.Load() || p.leaving.Load() }

// heldNoWorkers is the reason why a pool does not consume before a worker is up. Its deliveries would
// only wait, and another instance may have idle workers.
const heldNoWorkers = "until a worker is up"

// heldBy returns why the pool must not consume at the moment, or "" if it may.
func (p *pool) heldBy() string {
	switch {
	case p.parked.Load():
		return "parked"
	case p.suspended.Load():
		return "by an operator"
	case p.noWorkers.Load():
		return heldNoWorkers
	}
	return p.overrides.holds(p)
}

func (p *pool) setProblem(err error) {
	text := err.Error()
	p.problem.Store(&text)
}

func (p *pool) workerID(i int) string { return fmt.Sprintf("%s/%d", p.Name, i+1) }

func newPool(o Pool, log *slog.Logger) *pool {
	p := &pool{Pool: o, log: log.With("pool", o.Name), drained: make(chan struct{}), ladder: new(delayQueues), shares: new(credit.Shares)}
	p.results, p.overrides = newResults(o.High), new(fleetOverrides)
	p.throttle.pool, p.crashes = p, new(crashEvidence)
	p.durations.setBounds(bounds())
	p.outcomes.waits.setBounds(waitBounds())
	p.limits.Store(&limits{o.High, o.Low, o.High, o.Rise})
	p.sizing.Store(o.Size)
	p.processOptions.Store(o.Process)
	p.size.Store(int64(o.Workers))
	p.workers.grow(o.Workers, p.freshWorker)
	p.worker = func(i int) actor.Actor { return newWorker(p, i) }
	p.live.Store(new(consumerState{state: LiveConnecting, since: time.Now()}))
	p.delays.routes = ladder.Routable(cmp.Or(o.Forward, o.Queue.Name)) == nil
	return p
}

// grow returns the row of worker i, and creates it if necessary.
func (p *pool) grow(i int) *workerRow {
	p.workers.grow(i+1, p.freshWorker)
	return p.workers.all()[i]
}

// inspectRouter fills in the router's node of the supervision tree. It reads only atomic fields.
func (p *pool) inspectRouter(n *supervisor.Node) {
	g := p.generation.Load()
	if g == nil {
		return
	}
	w := g.watermark
	depth, peak, high, low := w.Depth(), w.Peak(), w.High(), w.Low()
	paused, pauses := w.Paused(), w.Pauses()
	queued, settled := p.backlog.Load(), p.settled.Load()
	n.InFlight, n.Peak, n.High, n.Low = &depth, &peak, &high, &low
	n.Paused, n.Pauses = &paused, &pauses
	n.Queued, n.Settled = &queued, &settled
	if dead := p.counters.dead.Load(); dead > 0 {
		n.Dead = &dead
	}
	var running, abandoned int64
	for _, w := range p.workers.all() {
		running += w.runs()
		abandoned += w.abandoned.Load()
		if w.abandoned.Load() > int64(p.Slots) {
			n.LastError = errStuck
		}
	}
	n.Running = &running
	if abandoned > 0 {
		n.Abandoned = &abandoned
	}
	n.Throttle = p.throttle.inspect()
	p.throttle.inspectWarnings(n)
	p.inspectQuarantine(n)
	p.inspectIntake(n, paused, w.PausedAt())
}

func (p *pool) inspectWorker(i int) func(*supervisor.Node) {
	return func(n *supervisor.Node) {
		s := p.workers.all()[i]
		running, abandoned := s.runs(), s.abandoned.Load()
		fill, size := s.mailboxFill.Load(), int64(s.mailboxSize(p.Slots))
		queued := max(0, fill-running)
		n.Queued, n.Running, n.MailboxFill, n.MailboxSize = &queued, &running, &fill, &size
		if abandoned > 0 {
			n.Abandoned = &abandoned
		}
		switch {
		case s.slot != nil:
			s.slot.Inspect(n)
		case s.oneshot != nil:
			s.oneshot.Inspect(n)
		}
		s.inspectQuarantine(n)
	}
}

// inspectWorkers fills in the node of the workers' supervisor.
func (p *pool) inspectWorkers(n *supervisor.Node) {
	if n.State == "up" {
		n.Detail = fmt.Sprintf("%d/%d", p.up.Load(), p.size.Load())
		if s := p.sizing.Load(); s != nil {
			n.Detail += fmt.Sprintf(" (%d..%d)", s.Min, s.Max)
		}
	}
}

// errGoexit is the error reported for code that called runtime.Goexit.
var errGoexit = errors.New("runtime.Goexit was called")

// goSafe runs f on a new goroutine. If f panics or calls runtime.Goexit, that goroutine calls crash.
func goSafe(f func(), crash func(error)) {
	// Goroutines: this is how an actor runs blocking code. The goroutine ends with f, and a panic is
	// passed to crash.
	go guard.Call(f, func(value any) {
		err := errGoexit
		if value != nil {
			err = &supervisor.PanicError{Value: value, Stack: debug.Stack()}
		}
		crash(err)
	})
}

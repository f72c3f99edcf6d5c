package actors

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/credit"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/chans"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/logtap"
	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/internal/sdkenv"
	"github.com/magne-actors/magne-actors/internal/spans"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
)

// System is a configured runtime: a supervision tree of a broker actor and, for
// each pool, a router and its workers.
type System struct {
	warnings atomic.Pointer[[]supervisor.Warning] // see SetWarnings

	onProgramSettings func(string, *broker.Queue, mwp.Settings) // may be nil

	opts         Options
	system       *supervisor.System
	pools        poolList
	changes      changeLock    // serializes operator changes
	node         string        // host name
	host         *process.Host // the Host that the System created; nil without processes or with Options.Host
	ready        chan struct{} // closed when all pools are consuming for the first time
	poolsStarted chan struct{} // closed when the supervisor of the pools is up for the first time
	broker       address
	status       brokerStatus
	self         osproc.Self
	stop         shutdownState
	delayQueues  delayqueue.Declarer
	sizeGroups   credit.SizeGroups
	sharedGroups int // how many groups of shared processes have been created; guarded by changes
	crashes      crashEvidence
	abort        chan struct{}             // closed by Abort
	aborted      atomic.Pointer[time.Time] // when Abort was first called
	failed       failure                   // receives the error that ends Run
	log          *slog.Logger

	watchers watchers
	fleet    *Fleet
	records  *jobStore // nil without Options.Store
	relays   relaySet

	// storeChanged tells the store's monitor, if there is one, that the fleet, the pools or their throttles have
	// changed, or that the pool for requests has begun to drain. Its capacity is 1.
	storeChanged chan struct{}
}

// New validates the options and builds a System, without starting anything. The error joins all
// validation errors.
func New(o Options) (*System, error) {
	o = o.withDefaults()
	o.Logger = logtap.Wrap(o.Logger)
	if err := o.validate(); err != nil {
		return nil, err
	}
	node, err := os.Hostname()
	if err != nil {
		node = "unknown"
	}
	s := &System{
		opts: o, log: o.Logger, system: supervisor.NewSystem(o.Logger),
		abort: make(chan struct{}), failed: make(chan error, 1), changes: make(changeLock, 1),
		node: node, ready: make(chan struct{}), poolsStarted: make(chan struct{}), storeChanged: make(chan struct{}, 1),
	}
	s.status.spool = o.Spool
	if o.Observe != nil {
		s.Watch(o.Observe)
	}
	s.opts.Observe = s.watchers.tell
	s.system.Observe(s.opts.Observe)
	s.fleet = newFleet(s)
	if err := s.fleet.SetThrottles(o.Throttles); err != nil {
		return nil, err
	}
	if o.Store != nil {
		s.records = newJobStore(s)
		s.opts.Services = slices.Concat([]Service{s.records.service()}, s.opts.Services)
		o.Pools = append(o.Pools, s.requestPoolOptions(o.Pools))
	}
	if o.Burst != nil {
		s.opts.Services = append(slices.Clip(s.opts.Services), Service{ID: "control:idle", Kind: treenode.Control, Run: s.watchBurst})
	}
	var pools []*pool
	for _, p := range o.Pools {
		q, err := s.newPool(p)
		if err != nil {
			return nil, err
		}
		s.share(q, pools)
		pools = append(pools, q)
	}
	s.pools.put(pools)
	s.fleet.logUnusedThrottles()
	if err := s.fleet.SetSchedules(o.Schedules); err != nil {
		if s.host != nil {
			s.host.Close()
		}
		return nil, err
	}
	return s, nil
}

// Ready is closed when all pools are consuming for the first time. Their queues then exist, so
// messages published to them arrive.
func (s *System) Ready() <-chan struct{} { return s.ready }

// newPool creates a pool's shared state and connects it to the System.
func (s *System) newPool(o Pool) (*pool, error) {
	if err := errors.Join(s.fleet.checkThrottle(&o), s.checkStore(&o)); err != nil {
		return nil, err
	}
	if o.Process != nil {
		if err := s.openHost(); err != nil {
			return nil, err
		}
		options := s.processes(o.Name, *o.Process)
		o.Process = &options
	}
	p := newPool(o, s.log)
	p.overrides = &s.fleet.overrides
	p.eta.onAdded = s.fleet.onETAJob
	p.pools = &s.pools
	p.node = s.node
	p.system = s.system
	p.broker = &s.broker
	if s.records == nil || o.Name != jobstore.Queue { // a shutdown drains the pool for requests separately
		p.stop = &s.stop
		p.burst = s.opts.Burst
	}
	p.notify = s.opts.Observe
	p.status = &s.status
	p.delays.declarer = &s.delayQueues
	p.scaling.groups = &s.sizeGroups
	p.ages.limit = s.opts.AckTimeout
	p.crashes = &s.crashes
	p.tracer = spans.New(s.opts.TracerProvider)
	p.abandoned.escalate = s.failed.send
	if s.records != nil {
		s.records.connect(p)
	}
	p.limits.configured = s.fleet.taskThrottles
	p.limits.hidesKeys = s.opts.HideBodies
	p.limits.throttle.open(s.fleet)
	s.fleet.openPolicies(p)
	return p, nil
}

// processes completes a pool's process options with the System's host, logger and scheduler. It also keeps the
// workers from sending jobs to a default address that is not the System's broker.
func (s *System) processes(pool string, o process.Options) process.Options {
	o.Pool = pool
	o.Host = cmp.Or(o.Host, s.opts.Host, s.host)
	o.Logger = cmp.Or(o.Logger, s.log)
	o.Scheduler = instance{s.fleet}
	d, _ := s.opts.Dialer.(amqp.Dialer) // no SDK assumes the broker of another kind of Dialer
	if pointer, ok := s.opts.Dialer.(*amqp.Dialer); ok {
		d = *pointer
	}
	urls := d.URLs
	if d.URL != "" && len(urls) == 0 {
		urls = []string{d.URL}
	}
	o.Spec.Env = sdkenv.Guard(o.Spec.Env, urls, d.NetDial != nil)
	return o
}

// openHost creates the process.Host if the System has none yet.
func (s *System) openHost() (err error) {
	if s.opts.Host == nil && s.host == nil {
		o := s.opts.HostOptions
		o.Logger = cmp.Or(o.Logger, s.log)
		s.host, err = process.NewHost(o)
	}
	return err
}

// Run starts the System and blocks. It may be called once.
//
// When ctx ends, Run shuts down gracefully and returns nil. It stops consuming, requeues the jobs
// that have not started, and gives running tasks Options.Shutdown to finish. It then cancels and
// requeues the rest, and flushes the acks.
//
// Run returns ErrAborted after Abort, an error that wraps broker.ErrDenied if the broker refuses the
// credentials of the first connection, and a *supervisor.ExhaustedError if the root supervisor gives
// up or abandoned tasks occupy all slots of a pool; see Pool.Timeout. If a Service is still running
// because it did not stop in time, the error wraps a *supervisor.AbandonedError.
func (s *System) Run(ctx context.Context) error {
	s.crashes.open(s.opts.CrashDir, s.pools.all(), s.log)
	defer s.crashes.log.Close()
	defer s.system.Close()
	defer s.stop.draining.Store(true) // also if the tree gives up, so that no change waits for it
	if s.host != nil {
		defer s.host.Close()
	}
	root, stopRoot := context.WithCancel(context.WithoutCancel(ctx))
	defer stopRoot()
	ended := make(chan error, 1)
	goSafe(func() {
		ended <- s.system.Run(root, "root", *s.opts.Root, append(s.children(), s.fleet.children(root)...)...)
	},
		func(err error) { ended <- err })

	var err error
	select {
	case err = <-ended:
		return err
	case err = <-s.failed:
	case <-ctx.Done():
	case <-s.abort:
	}
	s.crashes.log.Close() // a kill at the end of a grace period is no evidence against a job
	d := drainer{s, ended}
	over, early := d.run()
	stopRoot()
	if !over {
		early = d.awaitEnd()
	}
	if chans.IsClosed(s.abort) {
		return ErrAborted
	}
	return errors.Join(err, early)
}

// Abort forces a shutdown: Run cancels the running tasks, requeues the unsettled deliveries and
// returns ErrAborted within 2 s. Abort does not block, and may be called at any time, from any
// goroutine, and more than once.
func (s *System) Abort() {
	now := time.Now()
	if s.aborted.CompareAndSwap(nil, &now) {
		close(s.abort)
	}
}

// Tree returns a snapshot of the supervision tree, or nil before Run. It sends no message to any
// actor, so it returns immediately even if all of them are busy.
func (s *System) Tree() *supervisor.Node {
	root := s.system.Snapshot()
	if root != nil {
		measure(root, &s.self)
		if warnings := s.warnings.Load(); warnings != nil {
			root.Warnings = slices.Clone(*warnings)
		}
	}
	return root
}

// SetWarnings replaces the warnings on the root of the tree. It is for a health check that runs
// beside the System, so that everybody who reads the tree sees what the check has found.
func (s *System) SetWarnings(all []supervisor.Warning) { s.warnings.Store(&all) }

// measure adds the PID, memory and CPU use of this process to the root node.
func measure(root *supervisor.Node, self *osproc.Self) {
	used := self.Usage()
	root.PID = new(os.Getpid())
	root.RSS = used.RSS
	root.CPU = used.CPU
}

// Inspect returns the subtree of the node with that id, including the stack traces of panics, or nil
// if there is no such node. It does not block.
func (s *System) Inspect(id string) *supervisor.Node {
	n := s.system.Inspect(id)
	if n != nil && n.Kind == treenode.Root {
		measure(n, &s.self)
	}
	return n
}

// Restart restarts a node of the tree, and blocks until the node is up, has failed to start, or ctx
// ends; see supervisor.System.Restart. The deliveries of a restarted router return to their queue.
func (s *System) Restart(ctx context.Context, id string) error {
	if s.stop.draining.Load() { // it would cut off the jobs that the shutdown waits for
		return errShuttingDown
	}
	if err := s.system.Restart(ctx, id); err != nil {
		return err
	}
	return s.startErrorOf(id)
}

func (s *System) tellBroker(message any) {
	if pid := s.broker.pid.Load(); pid != nil {
		s.system.Send(pid, message)
	}
}

// Ping blocks until the root supervisor has handled a message, or ctx ends. A nil result shows that
// the runtime is making progress; see supervisor.System.Ping.
func (s *System) Ping(ctx context.Context) error { return s.system.Ping(ctx) }

// watchers holds the functions that are called for each event of a System.
type watchers struct {
	mu   sync.Mutex // Mutex: serializes changes, which only copy the list
	list atomic.Pointer[[]*func(supervisor.Event)]
}

// Watch calls f for each event from now on, like Options.Observe, until stop is called.
func (s *System) Watch(f func(supervisor.Event)) (stop func()) {
	s.watchers.change(func(list []*func(supervisor.Event)) []*func(supervisor.Event) { return append(list, &f) })
	return func() {
		s.watchers.change(func(list []*func(supervisor.Event)) []*func(supervisor.Event) {
			return slices.DeleteFunc(list, func(other *func(supervisor.Event)) bool { return other == &f })
		})
	}
}

// change replaces the list with a modified copy, so that tell can iterate without a lock.
func (w *watchers) change(to func([]*func(supervisor.Event)) []*func(supervisor.Event)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var list []*func(supervisor.Event)
	if old := w.list.Load(); old != nil {
		list = slices.Clone(*old)
	}
	w.list.Store(new(to(list)))
}

func (w *watchers) tell(e supervisor.Event) {
	if list := w.list.Load(); list != nil {
		for _, f := range *list {
			(*f)(e)
		}
	}
}

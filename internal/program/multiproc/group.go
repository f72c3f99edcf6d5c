package multiproc

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Exit statuses of a replica that get special handling. After any other exit, the supervisor restarts
// the replica.
const (
	exitConfig  = 2  // the configuration is invalid
	exitDenied  = 3  // the broker has refused access
	exitGaveUp  = 70 // the replica's root supervisor gave up
	sinceGaveUp = 10 // a replica that ran for this many restart periods starts a new count of exitGaveUp exits
)

// ErrAborted is the error that Run returns after Abort.
var ErrAborted = errors.New("replicas: forced shutdown")

// ExitError reports that a replica has exited for a reason that a restart would not fix.
type ExitError struct {
	Replica int
	Code    int
	Message string // the replica's error message, without the program name
	Hint    string // the replica's advice on what to do; may be empty
}

// Error returns the replica's number and error message.
func (e *ExitError) Error() string { return fmt.Sprintf("replica %d: %s", e.Replica, e.Message) }

// Options configure a Group. N, Command, Environ, Dir and Host are required; all other fields have
// defaults.
type Options struct {
	N       int
	Command []string // the program and arguments of each replica
	Environ []string // this process's environment; see the function Environ
	Dir     string   // the directory for the control sockets; see MakeDir
	Host    *osproc.Host

	// Grace is how long a replica may take to shut down before it is killed; 35 s by default.
	Grace time.Duration

	// Burst makes exit status 0 mean that a replica has finished its work. Run returns when all
	// replicas have finished.
	Burst bool

	Root supervisor.Spec // the root supervisor's settings
	// Replicas sets the restart intensity, period and backoff for the replicas.
	Replicas supervisor.Spec
	// Before and After are additional children of the root supervisor. Those in Before start before
	// the replicas, and those in After start after them.
	Before, After []supervisor.Child

	Events  *control.Events        // receives the replicas' events; may be nil
	Observe func(supervisor.Event) // called for each event of this process's own tree; must not block
	Logger  *slog.Logger           // receives this package's log and the replicas' logs; may be nil
}

// Group runs the replicas and the supervision tree above them. Create it with New.
type Group struct {
	o        Options
	log      *slog.Logger
	system   *supervisor.System
	self     osproc.Self
	replicas []*replica

	draining chan struct{} // closed by Run to begin the graceful shutdown
	aborted  chan struct{} // closed by Abort
	signal   atomic.Int64  // the signal passed to the first Abort
	failed   chan error    // capacity 1: the first error that a restart would not fix
	undone   atomic.Int64  // the number of replicas that have not finished; see Options.Burst
	finished chan struct{} // closed when undone reaches 0
}

// New returns a Group. It starts nothing until Run is called.
func New(o Options) (*Group, error) {
	if o.N < 1 || len(o.Command) == 0 || o.Dir == "" || o.Host == nil {
		return nil, errors.New("replicas: N, Command, Dir and Host are required")
	}
	o.Grace = cmp.Or(o.Grace, 35*time.Second)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	g := &Group{
		o: o, log: o.Logger, system: supervisor.NewSystem(o.Logger),
		draining: make(chan struct{}), aborted: make(chan struct{}), failed: make(chan error, 1),
		finished: make(chan struct{}),
	}
	g.undone.Store(int64(o.N))
	if o.Observe != nil {
		g.system.Observe(o.Observe)
	}
	for i := range o.N {
		g.replicas = append(g.replicas, newReplica(g, i+1))
	}
	return g, nil
}

// children returns the children of the root supervisor.
func (g *Group) children() []supervisor.Child {
	spec := g.o.Replicas
	spec.Strategy = supervisor.OneForOne
	spec.Parallel = true
	spec.OnExhausted = supervisor.Escalate
	all := supervisor.Child{ID: "copies", Kind: treenode.Supervisor, Supervisor: &spec}
	all.Inspect = func(n *supervisor.Node) { n.Warnings = g.warnings(time.Now()) }
	for _, m := range g.replicas {
		all.Children = append(all.Children, supervisor.Child{
			ID: m.id, Kind: treenode.Replica, Producer: supervisor.Service(g.log, m.run), Inspect: m.inspect,
			Shutdown: g.o.Grace + 2*abortTimeout,
		})
	}
	children := append([]supervisor.Child{}, g.o.Before...)
	return append(append(children, all), g.o.After...)
}

// Abort forces a shutdown. It sends sig (SIGINT or SIGQUIT) to the replicas, and kills those that
// have not exited after abortTimeout. It does not block, and may be called at any time, from any
// goroutine, more than once.
func (g *Group) Abort(sig syscall.Signal) {
	if g.signal.CompareAndSwap(0, int64(sig)) {
		close(g.aborted)
	}
}

// fail makes Run shut down and return err.
func (g *Group) fail(err error) {
	select {
	case g.failed <- err:
	default: // another replica has already failed
	}
}

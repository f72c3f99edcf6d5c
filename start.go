package magne

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"slices"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/crashlog"
	"github.com/magne-actors/magne-actors/internal/logtap"
	"github.com/magne-actors/magne-actors/internal/startup"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task/codec"
)

// Options configures instance.Run, instance.Start and [Start]. Package instance takes the defaults of URL, Dir and
// Store from the environment, and otherwise uses the directory magne-data.
type Options struct {
	URL         string        // RabbitMQ's URL, such as amqps://user:password@host/vhost; empty: the embedded broker
	Dir         string        // the embedded broker's data directory
	Concurrency int           // how many jobs run concurrently per queue, unless a Job sets it; default: GOMAXPROCS
	Timeout     time.Duration // the time limit for each attempt, unless a Job sets it; 0: none
	Logger      *slog.Logger  // default: slog.Default()

	// InMemory makes the embedded broker keep jobs only in memory, so they are lost when the process ends. [Start]
	// needs one of URL, Dir and InMemory. Package instance does not support it.
	InMemory bool

	// TracerProvider, if not nil, turns on OpenTelemetry tracing of sends and attempts. It is usually
	// otel.GetTracerProvider().
	TracerProvider trace.TracerProvider

	// Store, if not nil, keeps a record of each job that this process runs, for [Status], [Wait] and
	// [Cancel]. It also makes job ids idempotency keys.
	Store *store.Store

	// Outbox, if not nil, is the application's PostgreSQL or SQLite database. The Runtime publishes
	// the jobs that [InTx] and [InPgx] commit to it. Close it after Stop.
	Outbox *sql.DB

	// NoWebServer stops package instance from serving the web UI on a TCP address of its own, whatever the
	// environment says. Its UI handler and `magne-actors ui` still work. [Start] never serves the web UI.
	NoWebServer bool

	// Configure, if not nil, can change any other option before the start. The options it receives
	// have one pool for each queue that this process consumes.
	Configure func(*actors.Options)
}

// Start is the low-level form of instance.Start, which most programs should use. It takes no settings from the
// environment, so it needs Options.URL, Options.Dir or Options.InMemory.
//
// Start starts running jobs and returns once all their queues are being consumed; jobs can be sent
// from then on. If the broker is unreachable, Start waits until ctx ends. It fails immediately if the
// broker refuses the login or a queue. ctx applies only to the start: use [Runtime.Stop] to stop the
// Runtime.
func Start(ctx context.Context, o Options, roles ...Role) (*Runtime, error) {
	o.Concurrency = cmp.Or(o.Concurrency, runtime.GOMAXPROCS(0))
	o.Logger = logtap.Wrap(cmp.Or(o.Logger, slog.Default()))
	r := &Runtime{refused: make(chan error, 1), opened: make(chan struct{})}
	system, sent, err := o.systemOptions(r, roles, startup.From(ctx))
	if err != nil {
		return nil, fmt.Errorf("magne: %w", err)
	}
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	r.stop = stop
	r.done = running.Done()
	err = r.open(ctx, running, o, system, sent)
	close(r.opened)
	if err != nil && system.Store == nil && slices.ContainsFunc(roles, needsStore) {
		err = fmt.Errorf("%w; %s", err, storeAdvice)
	}
	if err != nil {
		return nil, fmt.Errorf("magne: start: %w", errors.Join(err, r.Stop(context.WithoutCancel(ctx))))
	}
	return r, nil
}

const storeAdvice = "for a job store, use instance.Start, or pass Options.Store to magne.Start or magnetest.StartWith"

func needsStore(of Role) bool {
	r := of.role()
	return r.handler != nil && (r.unique != "" || r.policy.Durable)
}

// checkStorage returns an error unless the options say where jobs are kept. dialer is the result of Options.Configure,
// which may have chosen another broker.
func (o *Options) checkStorage(dialer broker.Dialer) error {
	d, ok := dialer.(amqp.Dialer)
	isLocal := ok && d.NetDial != nil && d.URL == amqp.Local(nil).URL
	isLasting := o.URL != "" || o.Dir != ""
	switch {
	case isLasting && o.InMemory:
		return errors.New("the option InMemory cannot be combined with a broker's URL or a data directory")
	case !isLasting && !o.InMemory && isLocal:
		return errors.New("jobs would be lost when the process ends: set Options.Dir or Options.URL, use instance.Start, or accept that with Options.InMemory")
	}
	return nil
}

// systemOptions validates o and builds one pool for each queue that this process consumes. sent lists the
// queues of all jobs, including those that run elsewhere.
func (o *Options) systemOptions(to *Runtime, roles []Role, internal startup.Options) (system actors.Options, sent []broker.Queue, err error) {
	var errs []error
	system.Schedules, errs = schedulesOf(roles)
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	check(o.URL == "" || o.Dir == "", "Options.Dir is for the broker inside the process, and Options.URL for another one")
	check(o.Concurrency > 0, "Options.Concurrency is %d, and must be positive", o.Concurrency)
	check(o.Timeout >= 0, "Options.Timeout is %v, and must not be negative", o.Timeout)
	var handled []role
	for _, each := range roles {
		r := each.role()
		if err := codec.CheckName(r.name); err != nil {
			errs = append(errs, fmt.Errorf("job %q: %w", r.name, err))
			continue
		}
		q := amqp.PriorityQueue(r.queue, r.priorities)
		check(!slices.ContainsFunc(sent, func(s broker.Queue) bool { return s.Name == q.Name && s.Priorities != q.Priorities }),
			"job %q: its Priorities differ from those of another job of the queue %q", r.name, r.queue)
		sent = append(sent, q)
		if r.handler != nil {
			handled = append(handled, r)
		}
	}
	system.Pools, err = o.poolsOf(handled)
	errs = append(errs, err)
	system.Store = o.Store
	for i := range system.Pools {
		system.Pools[i].BaseContext = to.baseContext
		system.Pools[i].Store = o.Store != nil || len(system.Pools[i].Unique) > 0
	}
	o.allowQueues(&system, sent)
	dialer := amqp.Dialer{URL: o.URL, Logger: o.Logger}
	if o.URL == "" {
		dialer = amqp.Local(func(ctx context.Context) (net.Conn, error) { return to.broker.Dial(ctx) })
	} else if err := dialer.Validate(); err != nil {
		errs = append(errs, fmt.Errorf("Options.URL: %w", err))
	}
	system.Dialer = dialer
	system.Logger = o.Logger
	system.TracerProvider = o.TracerProvider
	if o.URL != "" || o.Dir != "" { // otherwise no job outlives a crash
		system.CrashDir = crashlog.DefaultDir()
	}
	if o.Configure != nil {
		o.Configure(&system)
	}
	enableAdaptivePrefetch(system.Pools)
	errs = append(errs, o.checkStorage(system.Dialer))
	if internal.Check != nil && errors.Join(errs...) == nil {
		if err := internal.Check(&system, sent); err != nil {
			return system, sent, err
		}
	}
	check(len(system.Pools) > 0 || len(sent) > 0, "there is no job: give Start one to run, as job.Do(f), or one to send")
	check(len(system.Pools) > 0 || o.URL != "", "this process runs no jobs, and no other process can reach its embedded broker: Options.URL is missing")
	check(len(system.Pools) > 0 || len(system.Outboxes) == 0, "this process runs no jobs, so it cannot publish an outbox: set Options.Outbox in a process that runs jobs")
	return system, sent, errors.Join(errs...)
}

// allowQueues lets the pools and the outbox send jobs to all queues in sent.
func (o *Options) allowQueues(system *actors.Options, sent []broker.Queue) {
	var names []string
	for _, q := range sent {
		names = append(names, q.Name)
	}
	for i := range system.Pools {
		system.Pools[i].SendTo = slices.Clone(names)
	}
	if o.Outbox != nil {
		system.Outboxes = []actors.Outbox{{Name: "default", DB: o.Outbox, SendTo: names}}
	}
}

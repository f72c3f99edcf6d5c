package actors

import (
	"context"
	"log/slog"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// Options configures a System. Dialer and at least one pool are needed; the
// zero value of every other field is a usable default.
type Options struct {
	Dialer broker.Dialer
	Pools  []Pool

	// Shutdown is how long running tasks may continue during a graceful shutdown; 30 s by default.
	Shutdown time.Duration

	// Root is the specification of the root supervisor; by default
	// rest_for_one with 3 restarts in 60 s.
	Root *supervisor.Spec

	// PoolsSupervisor configures the supervisor of all pools; by default one_for_one with 3 restarts
	// in 60 s. A pool that exceeds its restart limit and is not parked counts as one failure here.
	// When this supervisor gives up, so does the root, however many restarts Root has left.
	PoolsSupervisor *supervisor.Spec

	// Reconnect is the backoff between attempts to reach the broker. By default it doubles from 100
	// ms to 30 s with jitter 0.5, and is reset once a connection has lasted 2 s. A lost connection
	// never counts as a crash.
	Reconnect supervisor.Backoff

	// AckTimeout is the broker's time limit for settling a delivery (consumer_timeout in RabbitMQ).
	// The default is DefaultAckTimeout, and a negative value means no limit. When a delivery has been
	// unsettled for half of the limit, the pool logs a warning and moves new deliveries to a new
	// consumer; see docs/liveness.md.
	AckTimeout time.Duration

	// Burst, if not nil, turns on burst mode: Run returns nil when all queues are empty and nothing
	// is in flight. If a pool has given up, Run returns a *supervisor.ExhaustedError once the other
	// pools are done. Run waits for a parked pool. It also waits for retries, which stay in this
	// process; only those with DelayDurable go to the broker, and are left there.
	//
	// The function returns how many messages of a queue are ready. It may block until its context
	// ends.
	Burst func(ctx context.Context, queue string) (ready int, err error)

	// Host starts the processes of the modes Process and Oneshot. By default the System creates one
	// and closes it when Run returns.
	Host *process.Host
	// HostOptions configure the Host that the System creates.
	HostOptions process.HostOptions

	// Spool, if not nil, stores the retries and dead letters that the broker does not accept. The
	// original delivery is acked once the spool has stored the new message durably, and the spool
	// publishes it when the broker accepts messages again. If that ack is lost, the broker redelivers
	// the original as well. Close the Spool after Run has returned.
	Spool broker.Spool

	// Schedules are periodic jobs. Of all Systems that share the virtual host, one sends them. A
	// schedule without a Queue goes to the pool that has its task.
	Schedules []task.Schedule
	Fleet     FleetOptions

	// Throttles are rate and concurrency limits that apply across all Systems that share the virtual
	// host. A pool selects one by name.
	Throttles map[string]Throttle

	// Services are started last and stopped first, each as a child of the root.
	Services []Service

	// Observe is called for each event of the supervision tree, on the goroutine
	// that it happens on, so it must not block; see supervisor.System.Observe.
	Observe func(supervisor.Event)

	Logger *slog.Logger // nil: silent
}

// Service is a blocking function that runs as a supervised actor.
type Service struct {
	ID, Kind string
	// Run blocks until ctx ends. Returning earlier is a failure, and the service
	// is restarted.
	Run func(ctx context.Context) error
	// Inspect, if not nil, adds details to the service's node; see [supervisor.Child].
	Inspect func(*supervisor.Node)
}

// Mode says where the tasks of a pool run.
type Mode uint8

const (
	Coroutine Mode = iota // a goroutine for each running task, Slots at once in each worker
	Thread                // each worker owns an OS thread and runs one task at a time on it
	Process               // each worker is a slot that keeps one OS process, see Pool.Process
	Oneshot               // an OS process for each task, Slots at once in each worker
)

// Pool describes one queue, the workers that serve it, and the watermarks that limit its deliveries
// in flight.
type Pool struct {
	Name  string
	Queue broker.Queue
	// SendTo lists the queues that the pool's child jobs and chain steps may go to, in addition to
	// the queues of the System's pools. Entries may be patterns, as in Retry.RetryOn.
	SendTo []string
	// Forward, if not empty, makes the pool move each message to that queue when it is due, instead
	// of running it. Dramatiq needs this because it keeps delayed messages in a separate queue.
	Forward string
	Codec   task.Codec
	Mux     *task.Mux // which tasks the pool knows; nil for Process and Oneshot
	Mode    Mode

	Workers int // worker actors; 1 by default
	Slots   int // tasks that one worker runs concurrently; 1 by default, always 1 for Thread

	// Process describes the processes of the modes Process and Oneshot. In mode Process, Slots is
	// taken from its Pipeline.
	Process *process.Options
	// Quarantine says how tasks run again after their worker process has crashed.
	Quarantine Quarantine
	// Size, if not nil, scales the number of workers with the load, and Workers is ignored. It is for
	// mode Process only.
	Size *Size
	// Companion, if not nil, is a sidecar process that runs next to the workers. It is for mode
	// Process only.
	Companion *Companion

	// High and Low are the watermarks. When High deliveries are accepted and not yet settled, the
	// pool accepts no more until the count has fallen to Low. High is also the consumer's prefetch
	// count. It defaults to Workers*Slots, the sum of the workers' mailbox sizes. Low defaults to
	// half of High, rounded up.
	High, Low int
	// Rise turns on adaptive prefetch, and is the limit up to which High may rise while tasks are
	// short. The pool then prefetches a tenth of a second of work, so that no worker waits for the
	// broker. When tasks get longer, jobs that have not started return to the queue. With 0, High is
	// fixed. With Rise, Low defaults to a value at which the pool accepts more as soon as a slot is
	// free.
	Rise int

	// Fair, if not empty, turns on fair queuing: tasks with different keys take turns. The pool looks
	// ahead by Low minus the number of running tasks. If a key has more jobs than fit in that space,
	// the excess is deferred on the broker. High then defaults to four times Workers*Slots, and at
	// least 64.
	Fair Key
	// Throttle, if not empty, names the entry of Options.Throttles that limits the pool's tasks.
	Throttle string

	// Timeout is how long a task may run before its context is cancelled; 0 is
	// no limit. A handler that has not returned AbandonAfter (5 s by default)
	// after that is abandoned: the task counts as failed, its slot is free
	// again, and its goroutine is counted until it ends, because a goroutine
	// cannot be killed.
	Timeout, AbandonAfter time.Duration

	// OnPanic says whether a panic in a task also crashes its worker.
	OnPanic OnPanic

	// MaxBody is the largest body in bytes that is decoded; a larger one is
	// dead-lettered. 1 MiB by default.
	MaxBody int

	Retry Retry

	// Dedup says what happens to a message that the broker delivers again.
	Dedup Dedup

	// Supervise is the specification of the workers' supervisor; by default
	// one_for_one with 5 restarts in 60 s, 100 ms doubling to 30 s.
	Supervise *supervisor.Spec

	// WorkerRestart says after which kinds of exit a worker is restarted. WorkerShutdown is how long
	// a worker has to stop; zero means 5 s. Both are as in supervisor.Child. In mode Process,
	// WorkerShutdown covers the whole stop, from the drain request to SIGKILL.
	WorkerRestart  supervisor.Restart
	WorkerShutdown time.Duration

	// Roll configures the rolling replacement of worker processes after a configuration change.
	Roll Roll
}

// Dedup says what happens to a message with a message-id that the broker delivers
// again although its task runs, or has run, in this process; see the package's
// guarantees. Messages without a message-id are always run again.
type Dedup uint8

const (
	DedupProcess Dedup = iota // it is settled with the result of the task
	DedupOff                  // it is run again
)

// OnPanic says what happens to a worker when one of its tasks panics. The attempt fails in either
// case.
type OnPanic uint8

const (
	// KeepWorker keeps the worker running. It suits handlers that share no state.
	KeepWorker OnPanic = iota
	// CrashWorker crashes the worker too, as Erlang would. The worker is restarted with backoff,
	// which counts towards the pool's restart limit. Its other tasks keep running.
	CrashWorker
)

// Quarantine limits how many workers are reserved for suspects. A suspect is a task that was running
// when its worker process crashed. Any task in that process may have caused the crash, so each runs
// alone the next time. Quarantine applies to mode Process with a Concurrency above 1; otherwise every
// task already has its own process.
type Quarantine struct {
	// Slots is how many workers may be reserved for suspects while other tasks wait; 1 by default. If
	// two or more workers are up, one is always left for other tasks. While no other task waits,
	// suspects may use all idle workers but one. With a negative value, suspects run like other
	// tasks.
	Slots int
}

// Roll bounds a rolling replacement: each new worker is started and ready before
// an old one is drained.
type Roll struct {
	Surge      int // workers above the configured number; 1 by default
	MaxUnready int // new workers that may fail to become ready before the replacement is rolled back; 2 by default
}

// Size configures autoscaling of the number of workers.
type Size struct {
	Min, Max int
	Spare    int           // idle workers that are kept ready above Min
	IdleTTL  time.Duration // how long a surplus worker is idle before it is stopped; 60 s by default
	// ScaleUpAfter is how long deliveries must have waited before a worker is
	// added; 200 ms by default.
	ScaleUpAfter time.Duration
	// Share, if not empty, names a group of pools that have at most Max workers in total. Each pool
	// has at least Min. A pool that needs no more than Min does not count towards the total.
	Share string
}

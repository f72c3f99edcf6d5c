package process

import (
	"log/slog"
	"syscall"
	"time"

	"github.com/magne-actors/magne-actors/internal/osproc"
)

// DefaultMaxLost is the default for Options.MaxLost.
const DefaultMaxLost = 3

// Options configure the worker processes of a pool. Spec.Command and Host are required. Every other
// field has a usable default.
type Options struct {
	Pool string       // pool name, for the environment and the logs
	Host *osproc.Host // starts the processes; shared by all pools

	// Spec describes the process: its command, directory, environment, user, limits and scope. Its
	// Transport is Frames unless it is set to Stdio. The protocol's variables are added to its Env.
	Spec osproc.Spec
	// Secrets are the values in Spec.Env that must not be shown. They are redacted from log lines,
	// crash reports and inspections.
	Secrets []string

	// Tasks are the task names that a worker must define. A worker that lacks one fails and is not
	// restarted. If Tasks is empty, any worker is accepted.
	Tasks []string
	// Scheduler receives the schedules that the workers declare. If it is nil, they are ignored. An
	// actors.System sets it.
	Scheduler Scheduler

	// Concurrency is how many tasks a worker runs concurrently; 1 by default. Pipeline is how many it
	// may hold, including those that are waiting to run; by default it equals Concurrency.
	Concurrency, Pipeline int
	// MaxConcurrency, if it is above Concurrency, lets a worker raise its concurrency to the value in its
	// hello frame, up to this limit. Pipeline then rises to at least that value, and Ahead does not apply.
	MaxConcurrency int

	// Ahead is how many additional tasks may wait in a worker's pipe; 0 by default. It requires Linux
	// and a worker with the capability pull or decline, which keeps a task only when it can start it.
	// Tasks that wait behind a slow task are taken back, and Run returns ErrTakenBack for them.
	Ahead int

	StartTimeout time.Duration // time from the start of the process to its hello frame; 10 s by default
	DrainTimeout time.Duration // time that a worker gets to finish its tasks at shutdown; 30 s by default
	ExitTimeout  time.Duration // time that a stopping worker gets to exit after its last task; 5 s by default
	PingInterval time.Duration // how often an idle worker is pinged; after two missed pings it is hung; 30 s by default
	WriteTimeout time.Duration // time allowed for writing one frame to a worker that runs no task; 5 s by default
	Watchdog     time.Duration // longest silence of a busy worker that supports heartbeats; 0 means no limit
	Timeout      Timeout
	Recycle      Recycle
	MaxBody      int // largest frame body, or result of a Oneshot, in bytes; 16 MiB by default
	// StopFirst lets a worker finish its tasks and exit before its replacement starts, for a program that cannot
	// run twice, such as one that fills a GPU. If the replacement does not start, the slot has no process, and
	// tries again every 30 s. See also Turns.
	StopFirst bool
	// MaxLost is how many workers may die while running a job before the job becomes a dead letter; 3
	// by default.
	MaxLost int

	Log Log

	Logger *slog.Logger // nil disables logging
}

// Timeout limits how long one task may run in a worker. The time counts from when the task is sent to
// the worker or, if it has to wait behind other tasks, from when its turn comes.
type Timeout struct {
	Soft time.Duration // time until the task is cancelled with a cancel frame; 0 means never
	// Hard is the time until the worker is stopped; 0 means never. A worker that runs other tasks too is
	// replaced first, and is stopped when those have ended or it no longer responds.
	Hard time.Duration
	// KillAfter is the time between SIGTERM and SIGKILL; 2 s by default.
	KillAfter time.Duration
	// DumpSignal, if not 0, is sent before SIGTERM to make the worker print its stacks to its log:
	// SIGQUIT for Go and Java, SIGABRT for Python's faulthandler.
	DumpSignal syscall.Signal
	// CleanUp cancels a task that reaches Hard without having been cancelled, and delays SIGTERM until it has
	// ended, by at most KillAfter or 5 s. The attempt fails even so. It has no effect with a DumpSignal.
	CleanUp bool
}

// Recycle sets the limits at which a worker is replaced. The new worker starts first, and the old one
// stops getting tasks once the new one is ready. Recycling does not count as a restart. Zero means no
// limit.
type Recycle struct {
	MaxTasks int
	MaxRSS   int64 // bytes, for the worker and its descendants; the running task is allowed to finish
	// MaxRSSHard is a memory limit at which the worker is killed, even in the middle of a task.
	MaxRSSHard int64
	Lifetime   time.Duration
	Jitter     float64 // 0..1: randomly lowers MaxTasks and Lifetime, so that workers are not all replaced together
	// Strict stops giving tasks to a worker as soon as it reaches a limit, and starts the replacement
	// only after it has exited. MaxRSS is then checked after every task. Without Strict, the worker
	// continues until its replacement is ready.
	Strict bool
}

// Log configures how a worker's output is logged.
type Log struct {
	MaxLine int     // longest line in bytes; 16 KiB by default
	Rate    float64 // rate limit in lines per second; 500 by default, negative for no limit
	Burst   int     // lines allowed in a burst above Rate; 1000 by default
	Tail    int     // lines kept for a crash report; 64 by default
	// Parse selects how lines are parsed. ParseAuto splits a JSON log record into its level, message
	// and attributes.
	Parse Parse
}

// Parse selects how a line of a worker's output is parsed.
type Parse uint8

const (
	ParseAuto Parse = iota // parse JSON log records, and log other lines as text
	ParseText              // log every line as text
	// ParseRaw is like ParseAuto, but the program magne-actors writes each line to its own output
	// unchanged. Lines are passed to the logger whatever their level.
	ParseRaw
)

type (
	// Host starts processes. It and the following types are documented in package osproc.
	Host = osproc.Host
	// HostOptions configure a Host.
	HostOptions = osproc.Options
	// Spec describes a process. Command is the program with its arguments, and Dir is its working
	// directory. Env is its complete environment, as KEY=value. Unlike with exec.Cmd, a nil Env
	// inherits nothing.
	Spec = osproc.Spec
	// CgroupLimits are the limits of the cgroup of a process.
	CgroupLimits = osproc.CgroupLimits
)

// Values for Spec.Transport, which selects the file descriptors that a worker uses for the protocol.
const (
	Frames = osproc.Frames // fd 3 and 4, the default
	Stdio  = osproc.Stdio  // fd 0 and 1
)

// ErrNotSupported means that this operating system does not support worker processes.
var ErrNotSupported = osproc.ErrNotSupported

// NewHost returns a Host, which starts processes. A program needs only one, and should close it
// before it exits. On Windows and other non-Unix systems, the error wraps ErrNotSupported.
func NewHost(o HostOptions) (*Host, error) { return osproc.New(o) }

package supervisor

import (
	"strconv"
	"time"

	"github.com/asynkron/protoactor-go/actor"
)

// Strategy selects which children are restarted when one of them fails.
type Strategy uint8

const (
	OneForOne  Strategy = iota // only the failed child
	OneForAll                  // all children
	RestForOne                 // the failed child and those started after it
	// Dynamic is OTP's simple_one_for_one. All children are created from Child.Template, and
	// System.Scale changes their number. They start and stop concurrently. Only the failed child is
	// restarted.
	Dynamic
)

// Restart selects the exits after which a child is restarted.
type Restart uint8

const (
	Permanent Restart = iota // always
	Transient                // only after an abnormal exit
	Temporary                // never, not even when a sibling's failure would restart it
)

// AutoShutdown selects when a supervisor shuts down because its significant children have exited. An
// exit counts only if the child is not restarted, and was not stopped by an operator or because of a
// sibling.
type AutoShutdown uint8

const (
	Never          AutoShutdown = iota
	AnySignificant              // when any significant child has exited
	AllSignificant              // when the last running significant child has exited
)

// OnExhausted selects what happens when a supervisor gives up, usually because it has exceeded its
// restart limit.
type OnExhausted uint8

const (
	// Escalate makes the supervisor fail, which its parent handles like the failure of any child.
	// This is what OTP does.
	Escalate OnExhausted = iota
	// Park leaves the supervisor stopped until System.Restart is called or its parent restarts. It
	// does not count as a failure, and the supervisor's siblings keep running.
	Park
	// EscalateAtOnce makes the parent give up too, without trying a restart. With Escalate, each
	// level retries up to its own limit, so the attempts multiply. With a backoff, they can also be
	// spread so widely that the parent's limit is never reached.
	EscalateAtOnce
	// ParkAndRetry is like Park, but the supervisor recovers by itself. It stops its children, waits
	// for its longest backoff (Backoff.Max, or Period without that), and starts the first child. If
	// that fails, it waits and tries again, without limit. A Dynamic supervisor resumes when that
	// child is up, and any other when all its children are. After a Fatal error it does not retry.
	ParkAndRetry
)

func (o OnExhausted) parks() bool { return o == Park || o == ParkAndRetry }

// Special values for Child.Shutdown. Zero means 5 s, or Infinity for a supervisor.
const (
	Infinity   time.Duration = -1 // wait forever
	BrutalKill time.Duration = -2 // do not wait: kill the child immediately, or abandon it if it has no Kill
)

// Backoff sets how long a supervisor waits before it restarts a child. The n-th consecutive restart
// waits min(Max, Initial*Factor^(n-1)), varied randomly by up to the fraction Jitter in either
// direction. The delay returns to Initial after the child has been up for ResetAfter. The zero value
// restarts immediately, as OTP does. If Initial is set, Factor defaults to 2, ResetAfter to 30 s, and
// Max to no limit.
type Backoff struct {
	Initial    time.Duration
	Factor     float64
	Max        time.Duration
	Jitter     float64 // 0..1
	ResetAfter time.Duration
}

// Spec configures a supervisor. It has OTP's supervisor flags, plus a backoff.
//
// If more than Intensity restarts are needed within Period, the supervisor gives up: it stops its
// children in reverse order and exits with the reason Shutdown. Its parent counts that as one
// failure. Intensity defaults to 1 and Period to 5 s, as in OTP. A negative Intensity allows no
// restarts.
type Spec struct {
	Strategy  Strategy
	Intensity int
	Period    time.Duration
	Backoff   Backoff
	// Parallel stops the children concurrently instead of one by one in reverse order. A Dynamic
	// supervisor always does that.
	Parallel bool

	AutoShutdown AutoShutdown
	OnExhausted  OnExhausted // the root cannot use Park or ParkAndRetry

	// MaxStarting is how many children of a Dynamic supervisor may be starting concurrently. The
	// default is GOMAXPROCS. After three consecutive failed starts the limit drops to one, until a
	// child comes up.
	MaxStarting int
}

func (s Strategy) String() string {
	switch s {
	case OneForOne:
		return "one_for_one"
	case OneForAll:
		return "one_for_all"
	case RestForOne:
		return "rest_for_one"
	case Dynamic:
		return "dynamic"
	}
	return "strategy(" + strconv.Itoa(int(s)) + ")"
}

// Child is a child specification. A child is always an actor. To supervise an OS process, use an
// actor that is a Drainer and stops the process when it is drained. Make it a Starter too if the
// process takes time to become ready, and set Kill. Except for Inspect, the callbacks run on the
// supervisor's goroutine. They must not block.
type Child struct {
	ID       string // unique in the whole tree: "router:mail", "mail/3"
	Kind     string // broker, router, pool, worker, slot, control, sup
	Producer func() actor.Actor
	Restart  Restart
	Shutdown time.Duration

	// StartTimeout is how long the child may take to come up before that counts as a failure. Zero
	// means no limit, as in OTP.
	StartTimeout time.Duration

	// Significant marks a child whose exit can shut its supervisor down; see AutoShutdown. Such a
	// child must be Transient or Temporary.
	Significant bool

	// Optional is for a child that System.Scale adds. If its first start fails, it is removed instead of
	// restarted, and that does not count towards the restart limit.
	Optional bool

	// Supervisor, if set, makes this child a supervisor of Children. Producer must then be nil.
	Supervisor *Spec
	Children   []Child

	// Template returns the n-th child of a Dynamic supervisor. n starts at 1, and each child needs
	// its own ID, such as "mail/3". The supervisor starts with Size children.
	Template func(n int) Child
	Size     int

	// Up is called each time the child comes up: it has handled Started without a panic and, if it is
	// a Starter, has called Ready. generation counts the child's starts, from 1.
	Up func(pid *actor.PID, generation int)
	// Down is called each time a spawned child exits or is abandoned, before any restart.
	Down func(Exit)
	// Parked is called with true when a supervisor with ParkAndRetry is parked and begins to retry,
	// and with false when it resumes. The supervisor does not exit meanwhile, so Down is not called.
	Parked func(parked bool)
	// Kill forcibly ends a child that has not stopped within its shutdown time, or immediately with
	// BrutalKill. Leave it nil for a child that cannot be killed, such as a goroutine. A child that
	// has not exited 5 s after Kill is abandoned.
	Kill func(pid *actor.PID, generation int)

	// Inspect adds child-specific data to the child's Node. It runs on the goroutine that takes the
	// snapshot, even while the child is blocked or restarting, so it may only read atomic variables.
	Inspect func(*Node)
}

// Exit describes how one run of a child ended.
type Exit struct {
	ID         string
	Generation int
	Reason     Reason
	Err        error // the cause of an Abnormal exit; a *PanicError after a panic
	Message    any   // the message that the actor was handling when it panicked
	Abandoned  bool  // it did not stop within its shutdown time and may still be running
	Parked     bool  // it is a supervisor with Park that gave up, and stays stopped
}

// Reason classifies an exit.
type Reason uint8

const (
	Normal   Reason = iota // it finished its work and stopped by itself
	Shutdown               // it was asked to stop
	Abnormal               // it panicked, returned an error or failed to start
)

func (r Reason) String() string {
	switch r {
	case Normal:
		return "normal"
	case Shutdown:
		return "shutdown"
	case Abnormal:
		return "abnormal"
	}
	return "reason(" + strconv.Itoa(int(r)) + ")"
}

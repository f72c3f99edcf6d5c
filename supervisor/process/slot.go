package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

// Slot manages one worker process and replaces it when necessary. The slot's actor keeps a process
// running for as long as the actor lives, and Run sends a task to that process. All methods except
// those that must be called before the actor is started are safe for concurrent use, whatever the state
// of the actor.
type Slot struct {
	id         string
	available  func(bool)     // callback, set before the first actor starts; may be nil
	watcher    func(Capacity) // callback, set before the first actor starts; may be nil
	crashed    func(Crash)    // callback, set before the first actor starts; may be nil
	neverFatal bool           // see NeverFatal
	turns      *Turns         // see TakeTurns; may be nil
	culprits   *Culprits      // see ReplaceFailing; may be nil

	mayRetry   func(othersStart bool) bool // see RetryStarts; may be nil
	wasLoading []*child                    // the processes of other slots that were loading at its last failed start; only its actor uses it

	opts        atomic.Pointer[Options]     // options for the next process, with the defaults filled in
	incarnation atomic.Pointer[incarnation] // the running actor, or nil
	generation  atomic.Int64                // number of processes started so far
	current     atomic.Pointer[child]       // the process that gets new tasks, or nil
	children    atomic.Pointer[[]*child]    // all processes that may still be running; copied on write
	done        atomic.Int64                // tasks that succeeded or requested a retry
	failed      atomic.Int64
	ahead       atomic.Int64              // see Ahead
	running     atomic.Int64              // see Running
	capacity    atomic.Pointer[Capacity]  // see Capacity
	lateFrames  atomic.Int64              // frames that came too late or had an unknown type
	lastError   atomic.Pointer[string]    // the last unrequested exit, unless the supervisor has a newer error
	startError  atomic.Pointer[error]     // see StartError
	exits       atomic.Pointer[[]Autopsy] // the last maxExits exits, newest last; copied on write
}

// NewSlot returns a Slot. No process is started until a supervisor starts the slot's Actor. id is the
// ID of the supervisor.Child, such as "mail/3".
func NewSlot(id string, o Options) *Slot {
	s := &Slot{id: id}
	s.opts.Store(withDefaults(o))
	s.exits.Store(new([]Autopsy))
	s.capacity.Store(new(Capacity))
	s.children.Store(new([]*child))
	return s
}

func withDefaults(o Options) *Options {
	o.Concurrency = max(o.Concurrency, 1)
	o.Pipeline = cmp.Or(max(o.Pipeline, 0), o.Concurrency)
	o.StartTimeout = cmp.Or(o.StartTimeout, 10*time.Second)
	o.DrainTimeout = cmp.Or(o.DrainTimeout, 30*time.Second)
	o.PingInterval = cmp.Or(o.PingInterval, 30*time.Second)
	o.WriteTimeout = cmp.Or(o.WriteTimeout, 5*time.Second)
	o.Timeout.KillAfter = cmp.Or(o.Timeout.KillAfter, 2*time.Second)
	o.MaxBody = cmp.Or(o.MaxBody, 16<<20)
	o.MaxLost = cmp.Or(o.MaxLost, DefaultMaxLost)
	if o.Spec.Transport != osproc.Stdio {
		o.Spec.Transport = osproc.Frames
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return &o
}

// Actor returns a new actor for the slot. Use it as supervisor.Child.Producer. The actor is a
// supervisor.Starter that is up when its process has sent its hello frame, and a supervisor.Drainer
// that lets the process finish its tasks. A slot must have only one running actor at a time, which a
// supervisor ensures.
func (s *Slot) Actor() actor.Actor { return &incarnation{slot: s} }

// Available registers f to be called whenever the slot becomes able or unable to take tasks, for
// example because its process has started or is exiting. f runs on the actor's goroutine and must not
// block. Call Available before the actor is started.
func (s *Slot) Available(f func(bool)) { s.available = f }

// WatchCapacity registers f to be called whenever the Capacity changes. f runs on the actor's
// goroutine and must not block. Call WatchCapacity before the actor is started.
func (s *Slot) WatchCapacity(f func(Capacity)) { s.watcher = f }

// NeverFatal makes a missing or invalid program an ordinary failure. Otherwise the supervisor gives up at
// once, and stops its other processes. Call NeverFatal before the actor is started.
func (s *Slot) NeverFatal() { s.neverFatal = true }

// TakeTurns makes the slot stop its process under Options.StopFirst only while all other slots with the same
// Turns take tasks. Call TakeTurns before the actor is started.
func (s *Slot) TakeTurns(t *Turns) { s.turns = t }

// RetryStarts makes the slot retry a failed start by itself if allowed returns true. Its supervisor then does not
// count the failure, and StartError reports it. othersStart is true if another slot with the same Turns takes tasks,
// or has been loading one process since this slot's previous failed start. allowed must not block. Call RetryStarts
// before the actor is started.
func (s *Slot) RetryStarts(allowed func(othersStart bool) bool) { s.mayRetry = allowed }

// ReplaceFailing makes the slot replace a process in which a task keeps failing. Until the new process is ready, the
// slot takes no tasks or, if too few slots with the same Turns do, returns a *PostponedError for that task. All slots
// of a pool share one Culprits. Call ReplaceFailing before the actor is started.
func (s *Slot) ReplaceFailing(c *Culprits) { s.culprits = c }

// StartError returns why the slot cannot replace its process, or nil. It is set when recycling has failed
// twice in a row, or when a failed start has left the slot without a process. It lasts until a process is ready.
func (s *Slot) StartError() error {
	if err := s.startError.Load(); err != nil {
		return *err
	}
	return nil
}

func (s *Slot) forSupervisor(err error) error {
	if _, fatal := errors.AsType[*supervisor.FatalError](err); fatal && s.neverFatal {
		return errors.New(err.Error())
	}
	return err
}

// Crash is the unexpected end of a worker process. A process that was killed by an operator, for
// a task's timeout or at shutdown has not crashed.
type Crash struct {
	Exit     string // how it ended, in one line
	Replaced bool   // the slot starts another process itself; otherwise its actor ends with an error
	AtStart  bool   // it has never been ready
	// Signal names the signal that has killed the process, such as "SIGSEGV". It is empty if the
	// supervisor has sent the signal, or the process is known to have run out of memory.
	Signal string
}

func crashOf(a Autopsy, replaced bool) Crash {
	c := Crash{Exit: a.line(), Replaced: replaced, AtStart: a.Why == WhyStart}
	if a.Exit.Cause == osproc.Signaled {
		c.Signal = osproc.SignalName(a.Exit.Signal)
	}
	return c
}

// WatchCrashes registers f to be called for each Crash. f runs on the actor's goroutine and must not
// block. Call WatchCrashes before the actor is started.
func (s *Slot) WatchCrashes(f func(Crash)) { s.crashed = f }

// Capacity returns how many tasks the slot can take now. It changes when the process is replaced, and
// with the duration of the tasks.
func (s *Slot) Capacity() Capacity { return *s.capacity.Load() }

func (s *Slot) setCapacity(c Capacity) {
	old := *s.capacity.Swap(&c)
	if able := c.Running > 0; able != (old.Running > 0) {
		s.turns.set(s, able)
		if s.available != nil {
			s.available(able)
		}
	}
	if s.watcher != nil && c != old {
		s.watcher(c)
	}
}

// Running returns how many tasks the slot's processes are running. Waiting tasks are not counted.
func (s *Slot) Running() int { return int(s.running.Load()) }

// Ahead returns how many tasks the process may hold beyond Options.Pipeline. That is Options.Ahead,
// or 0 if tasks cannot be taken back from its pipe.
func (s *Slot) Ahead() int { return int(s.ahead.Load()) }

// Run runs a task in the worker process, and blocks until the worker has replied or died.
//
// Depending on the reply, Run returns nil, an error from task.Retry or task.Discard, or a plain
// *TaskError. It returns a *LostError if the process died before it replied. It returns ErrNotStarted
// if no process is ready, if the process already holds as many tasks as it may, or if it died before
// it got to this task. A task that does not fit in a frame is discarded. Up to Options.Pipeline tasks
// wait for a busy process without a time limit. Further tasks, up to Ahead, are treated as in Offer.
//
// When ctx ends, the worker is asked to cancel the task. If it does not reply within Timeout.Hard
// minus Timeout.Soft, or 5 s if those are not both set, it is stopped as after Timeout.Hard. Run never
// returns while the task may still be running. A success counts as an error if the task had been told to stop
// by a [task.StopError], or by a SIGTERM that was not for its own timeout or cancellation.
func (s *Slot) Run(ctx context.Context, m *task.Message) error {
	return s.wait(newCall(ctx, m, s.opts.Load().MaxLost))
}

// Offer is like Run, for a caller that has several slots and respects their Capacity. The task waits
// only behind short tasks. If it has not started when an earlier task exceeds 10 ms, when it expires
// or when ctx ends, Offer returns ErrTakenBack.
//
// onBegin, if not nil, is called on the actor's goroutine when the task starts, and before Offer
// returns. It must not block.
func (s *Slot) Offer(ctx context.Context, m *task.Message, onBegin func(time.Time)) error {
	return s.wait(s.offered(ctx, m, onBegin))
}

// Submit is like Offer, but does not block. It calls onEnd once with the result, either before it
// returns or on the actor's goroutine. onEnd must not block.
func (s *Slot) Submit(ctx context.Context, m *task.Message, onBegin func(time.Time), onEnd func(error)) {
	s.submit(s.offered(ctx, m, onBegin), onEnd)
}

// offered returns the call for Offer or Submit.
func (s *Slot) offered(ctx context.Context, m *task.Message, onBegin func(time.Time)) *call {
	c := newCall(ctx, m, s.opts.Load().MaxLost)
	c.offered = true
	c.expires = m.Expires
	c.onBegin = onBegin
	return c
}

// wait submits c and blocks until it has a result.
func (s *Slot) wait(c *call) error {
	result := make(chan error, 1)
	s.submit(c, func(err error) { result <- err })
	return <-result
}

func (s *Slot) submit(c *call, onEnd func(error)) {
	c.onEnd = onEnd
	in := s.incarnation.Load()
	if in == nil || c.ctx.Err() != nil || !in.calls.add(c) {
		onEnd(ErrNotStarted)
		return
	}
	in.notify(evRun{c})
}

// reasonOf returns the reason for the cancel frame of a task whose context has ended.
func reasonOf(ctx context.Context) string {
	cause := context.Cause(ctx)
	if _, stopping := errors.AsType[task.StopError](cause); stopping {
		return cancelShutdown
	}
	// Err is checked too, because the cause of a deadline can be another error, such as actors.ErrTimeout.
	if errors.Is(ctx.Err(), context.DeadlineExceeded) || errors.Is(cause, context.DeadlineExceeded) {
		return cancelTimeout
	}
	return cancelRevoked
}

func newCall(ctx context.Context, m *task.Message, maxLost int) *call {
	deadline := m.Deadline
	if d, ok := ctx.Deadline(); ok && (deadline.IsZero() || d.Before(deadline)) {
		deadline = d
	}
	c := &call{
		ctx: ctx, name: m.Name, taskRef: taskRef{m.ID, m.TraceID()}, deadline: deadline, suspect: isSuspect(m),
		raw: m.Published != nil, retry: m.Attempt > 1,
	}
	c.frame, c.large = newTaskFrame(m, maxLost, c.taskRef)
	return c
}

// Recycle replaces the worker process. It starts a new process and, once that is ready, lets the old
// one finish its tasks and exit; Options.StopFirst reverses that order. It blocks until the new process is
// ready or has failed to start, or until ctx ends. The new process is always started after the call, so
// Recycle first waits for one that an earlier call has started.
func (s *Slot) Recycle(ctx context.Context) error {
	return s.request(ctx, &request{done: make(chan error, 1)})
}

// Replace is like Recycle, but starts the new process with the given options, which the slot then
// keeps. If the new process does not become ready, the old options remain. They also remain if ctx ends
// first, unless the new process is already the only one. If the slot has no running actor, Replace only
// stores the options.
func (s *Slot) Replace(ctx context.Context, o Options) error {
	with := withDefaults(o)
	if s.incarnation.Load() == nil {
		s.opts.Store(with)
		if s.incarnation.Load() == nil {
			return nil
		} // an actor has started meanwhile, and may have read the old options
	}
	return s.request(ctx, &request{opts: with, done: make(chan error, 1)})
}

// Has reports whether the slot's current options equal o.
func (s *Slot) Has(o Options) bool { return reflect.DeepEqual(s.opts.Load(), withDefaults(o)) }

var errNoProcess = errors.New("no worker process is running")

func (s *Slot) request(ctx context.Context, r *request) error {
	in := s.incarnation.Load()
	if in == nil {
		return fmt.Errorf("worker %s: %w", s.id, errNoProcess)
	}
	r.since = osproc.CodeSince(ctx)
	in.notify(evRequest{r})
	var err error
	select {
	case err = <-r.done:
	case <-in.gone:
		select {
		case err = <-r.done:
		default:
			err = errEnding
		}
	case <-ctx.Done():
		in.notify(evRequestCancelled{r})
		err = context.Cause(ctx)
	}
	if err != nil {
		return fmt.Errorf("worker %s: %w", s.id, err)
	}
	return nil
}

// Stopping tells the worker processes that support it that their pool is shutting down, so that their
// tasks can finish early. It does not block, and does not stop anything itself.
func (s *Slot) Stopping() {
	if in := s.incarnation.Load(); in != nil {
		in.notify(evStopping{})
	}
}

// Signal sends a signal to the current worker process. The error wraps os.ErrProcessDone if there is
// none.
func (s *Slot) Signal(sig syscall.Signal) error {
	if c := s.current.Load(); c != nil {
		if p := c.proc.Load(); p != nil {
			return p.Signal(sig)
		}
	}
	return fmt.Errorf("worker %s: signal %v: %w", s.id, sig, os.ErrProcessDone)
}

// Kill immediately kills all processes of the slot and their descendants, without waiting for them to
// exit. It works even while the actor is blocked, and is meant for supervisor.Child.Kill. The slot
// starts a new process unless it is stopping. The error wraps os.ErrProcessDone if there was no
// process.
func (s *Slot) Kill() error {
	if in := s.incarnation.Load(); in != nil {
		in.notify(evKill{}) // records the cause, and also kills processes that are still being started
	}
	found := false
	for _, c := range *s.children.Load() {
		found = true
		if p := c.proc.Load(); p != nil {
			p.Kill()
		}
	}
	if !found {
		return fmt.Errorf("worker %s: kill: %w", s.id, os.ErrProcessDone)
	}
	return nil
}

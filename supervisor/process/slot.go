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

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/task"
)

// Slot is the place of one worker process, which outlives it. Its actor keeps a process
// running as long as the actor lives; Run gives a task to it. Everything but Available,
// WatchCapacity and WatchCrashes is safe for concurrent use, in every state of the actor.
type Slot struct {
	id        string
	available func(bool)     // set before the first actor is started; may be nil
	watcher   func(Capacity) // the same
	crashed   func(Crash)    // the same

	opts        atomic.Pointer[Options]     // with defaults; of the next process
	incarnation atomic.Pointer[incarnation] // that is alive; nil: none
	generation  atomic.Int64                // of the last process
	current     atomic.Pointer[child]       // the one that gets the tasks; nil: none
	children    atomic.Pointer[[]*child]    // that may be alive; replaced, never changed
	done        atomic.Int64                // tasks with an answer other than failed
	failed      atomic.Int64
	ahead       atomic.Int64              // see Ahead
	running     atomic.Int64              // see Running
	capacity    atomic.Pointer[Capacity]  // see Capacity
	lateFrames  atomic.Int64              // frames that came too late or that nobody knows
	exits       atomic.Pointer[[]Autopsy] // the newest last, at most maxExits; replaced, never changed
}

// NewSlot returns a slot. It starts nothing: Actor does. id is that of the
// supervisor's child, such as "mail/3".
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

// Actor returns one incarnation of the slot's actor, for supervisor.Child.Producer.
// It is a supervisor.Starter, up when its process has said hello, and a
// supervisor.Drainer, which lets the process finish what it has. A slot has one
// living actor at a time; that is what a supervisor sees to.
func (s *Slot) Actor() actor.Actor { return &incarnation{slot: s} }

// Available has f told, on the actor's goroutine, whenever the slot begins to be
// able to take tasks, and whenever it is not able to any more: because its process
// starts, ends or has to go. f must not block. Call it before the actor is started.
func (s *Slot) Available(f func(bool)) { s.available = f }

// WatchCapacity has f called, on the actor's goroutine, whenever the Capacity changes. f must
// not block. Call WatchCapacity before the actor is started.
func (s *Slot) WatchCapacity(f func(Capacity)) { s.watcher = f }

// Crash is the unexpected end of a worker process. A process that was killed by an operator, for
// a task's timeout or at shutdown has not crashed.
type Crash struct {
	Exit     string // how it ended, in one line
	Replaced bool   // the slot starts another process itself; otherwise its actor ends with an error
}

// WatchCrashes has f called, on the actor's goroutine, for each Crash. f must not block. Call
// WatchCrashes before the actor is started.
func (s *Slot) WatchCrashes(f func(Crash)) { s.crashed = f }

// Capacity is how many tasks the slot wants now. It changes when the process is replaced, and
// with the duration of the tasks.
func (s *Slot) Capacity() Capacity { return *s.capacity.Load() }

func (s *Slot) setCapacity(c Capacity) {
	old := *s.capacity.Swap(&c)
	if able := c.Running > 0; s.available != nil && able != (old.Running > 0) {
		s.available(able)
	}
	if s.watcher != nil && c != old {
		s.watcher(c)
	}
}

// Running is how many tasks the slot's processes run. Tasks that wait are not counted.
func (s *Slot) Running() int { return int(s.running.Load()) }

// Ahead is how many tasks beyond its Pipeline the process may get: Options.Ahead, or none if
// they could not be taken back from it.
func (s *Slot) Ahead() int { return int(s.ahead.Load()) }

// Run has the process run a task, and blocks until it has answered or is dead.
//
// The error is nil; one of task.Retry or task.Discard, or a plain *TaskError, as
// the process says; a *LostError if the process ended before it answered;
// ErrNotStarted if there is no process that can take the task, or it has taken
// Options.Pipeline, or it died before it came to it. A task that does not fit into
// a frame is discarded. Up to Options.Pipeline tasks wait for a busy process for as
// long as it takes; further ones, up to Ahead, are treated as by Offer.
//
// The end of ctx cancels the task: the process is told so, and if it does not
// answer within Hard-Soft of its Timeout, or 5 s, it is ended as for a timeout.
// Run returns no earlier than it is certain that the task runs no more.
func (s *Slot) Run(ctx context.Context, m *task.Message) error {
	return s.run(ctx, newCall(ctx, m, s.opts.Load().MaxLost))
}

// Offer is Run for a caller that has other slots and keeps to their Capacity. The task waits
// only behind short tasks. The error is ErrTakenBack if it has not begun when a task before it
// takes longer than 10 ms, when it expires, or when ctx ends.
//
// onBegin, unless nil, is called on the actor's goroutine when the task begins, and before
// Offer returns. It must not block.
func (s *Slot) Offer(ctx context.Context, m *task.Message, onBegin func(time.Time)) error {
	c := newCall(ctx, m, s.opts.Load().MaxLost)
	c.offered, c.expires, c.onBegin = true, m.Expires, onBegin
	return s.run(ctx, c)
}

func (s *Slot) run(ctx context.Context, c *call) error {
	in := s.incarnation.Load()
	if in == nil || ctx.Err() != nil {
		return ErrNotStarted
	}
	in.tell(evRun{c})
	select {
	case err := <-c.reply:
		return err
	case <-in.gone:
	case <-ctx.Done():
		in.tell(evRevoke{c, reasonOf(context.Cause(ctx))})
		select {
		case err := <-c.reply:
			return err
		case <-in.gone:
		}
	}
	select { // what an actor was given it has answered before it is gone
	case err := <-c.reply:
		return err
	default:
		return ErrNotStarted
	}
}

// reasonOf is that of the cancel frame for a task whose context has ended.
func reasonOf(cause error) string {
	if errors.Is(cause, context.DeadlineExceeded) {
		return cancelTimeout
	}
	if _, stopping := errors.AsType[task.StopError](cause); stopping {
		return cancelShutdown
	}
	return cancelRevoked
}

func newCall(ctx context.Context, m *task.Message, maxLost int) *call {
	deadline := m.Deadline
	if d, ok := ctx.Deadline(); ok && (deadline.IsZero() || d.Before(deadline)) {
		deadline = d
	}
	c := &call{
		ctx: ctx, name: m.Name, id: m.ID, deadline: deadline, reply: make(chan error, 1), suspect: m.Lost > 0,
		frame: mwp.Frame{Type: mwp.Task, Name: m.Name, Attempt: m.Attempt, Header: frameHeader(m, maxLost)},
	}
	if m.Published != nil {
		c.frame.ContentType, c.frame.Body = mwp.ContentTypeRaw, published(m)
	} else {
		c.frame.ContentType, c.frame.Body = "application/json", mwp.AppendArgs(nil, m.Args, m.Kwargs)
	}
	c.large = isLarge(c.frame, c.id)
	return c
}

// Recycle replaces the process: the new one is started, and when it is ready the
// old one finishes what it has. It blocks until the new one is ready or has failed
// at it, or ctx is done.
func (s *Slot) Recycle(ctx context.Context) error {
	return s.request(ctx, &request{done: make(chan error, 1)})
}

// Replace is Recycle with a process of other options, those of the slot from then
// on. If the new one does not get ready, or ctx is done before, the old one stays,
// and so do the old options. A slot without an actor just takes the new ones.
func (s *Slot) Replace(ctx context.Context, o Options) error {
	with := withDefaults(o)
	if s.incarnation.Load() == nil {
		s.opts.Store(with)
		if s.incarnation.Load() == nil {
			return nil
		} // an actor was started meanwhile, and may have read the old ones
	}
	return s.request(ctx, &request{opts: with, done: make(chan error, 1)})
}

// Has reports whether the slot has these options, as after a Replace with them.
func (s *Slot) Has(o Options) bool { return reflect.DeepEqual(s.opts.Load(), withDefaults(o)) }

var errNoProcess = errors.New("it has no process")

func (s *Slot) request(ctx context.Context, r *request) error {
	in := s.incarnation.Load()
	if in == nil {
		return fmt.Errorf("worker %s: %w", s.id, errNoProcess)
	}
	if c := s.current.Load(); c != nil { // an operator expects the program as it is now
		if p := c.proc.Load(); p != nil {
			p.Outdate()
		}
	}
	in.tell(evRequest{r})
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
		in.tell(evRequestCancelled{r})
		err = context.Cause(ctx)
	}
	if err != nil {
		return fmt.Errorf("worker %s: %w", s.id, err)
	}
	return nil
}

// Stopping tells the processes that want to know it that their pool has begun to stop, so that
// their tasks can end early. It does not block, and ends nothing.
func (s *Slot) Stopping() {
	if in := s.incarnation.Load(); in != nil {
		in.tell(evStopping{})
	}
}

// Signal sends a signal to the process that gets the tasks. The error wraps
// os.ErrProcessDone if there is none.
func (s *Slot) Signal(sig syscall.Signal) error {
	if c := s.current.Load(); c != nil {
		if p := c.proc.Load(); p != nil {
			return p.Signal(sig)
		}
	}
	return fmt.Errorf("worker %s: signal %v: %w", s.id, sig, os.ErrProcessDone)
}

// Kill kills all processes of the slot at once, with everything that they have
// started, also while the actor is blocked; it does not wait for their end. The
// slot gets a new one, unless it is stopping. Its error wraps os.ErrProcessDone if
// there is none. It does what supervisor.Child.Kill is for.
func (s *Slot) Kill() error {
	if in := s.incarnation.Load(); in != nil {
		in.tell(evKill{}) // so that it knows why, and for those that are being started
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

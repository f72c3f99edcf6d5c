package actors

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/magne-actors/magne-actors/actors/internal/redelivery"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

// worker runs the tasks that the router assigns to it, up to its slots at once.
// Its mailbox never holds more than that: the router counts. It decides nothing
// and settles nothing; what a task has come to goes straight to the router, so
// that the end of a worker loses no result.
type worker struct {
	pool   *pool
	index  int
	row    *workerRow
	handle task.HandlerFunc
	self   *actor.PID
	thread chan *run   // mode thread: the worker's OS thread receives; nil otherwise
	tasks  chan *run   // mode coroutine: what no goroutine has begun; nil otherwise
	coming atomic.Bool // a goroutine has been started for tasks, and has not looked at it yet
}

// Receive never blocks.
func (w *worker) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *assign:
		w.onAssign((*run)(m))
	case *abandon:
		w.onAbandon()
	case *crashed:
		w.pool.outcomes.noteCrash(clip(m.err))
		supervisor.Quit(ctx, m.err)
	case *actor.Started:
		w.self = ctx.Self()
		w.onStarted()
	case *actor.Stopping:
		w.releaseThread()
	}
}

func (w *worker) onStarted() {
	if w.pool.Mode != Thread {
		w.tasks = make(chan *run, w.pool.Slots)
		return
	}
	w.thread = make(chan *run, 1)
	// Goroutines: the tasks, and the OS thread of a thread worker; run recovers and reports
	// by defer, with the error preset.
	go w.runThread(w.thread)
}

// onAssign has a goroutine come for the run, and lets one that is there already be quicker: a
// new goroutine has a small stack, and growing it costs more than a short task.
func (w *worker) onAssign(x *run) {
	if w.thread != nil {
		w.toThread(x)
		return
	}
	select {
	case w.tasks <- x:
		w.summon()
	default: // full of runs that were revoked and that nobody has come to yet
		go w.run(x)
	}
}

// toThread hands x to the thread. There is room for the one slot, unless a run
// that was revoked is still there because the thread is stuck before it.
func (w *worker) toThread(x *run) {
	select {
	case w.thread <- x:
	default:
		w.onAbandon()
		w.thread <- x
	}
}

// summon starts a goroutine for what waits in tasks, unless one is on its way.
func (w *worker) summon() {
	if !w.coming.Load() && !w.coming.Swap(true) {
		go w.runTasks()
	}
}

// runTasks runs what waits in tasks until there is nothing. It begins none before another
// goroutine is on its way for the rest, so no task waits for another to end.
func (w *worker) runTasks() {
	growStack(0)
	w.coming.Store(false)
	for {
		select {
		case x := <-w.tasks:
			if len(w.tasks) > 0 {
				w.summon()
			}
			w.run(x)
		default:
			return
		}
	}
}

// growStack gives a new goroutine the 4 KiB of stack that every task needs. To move a stack
// costs something for each call on it, and now there are hardly any.
//
//go:noinline
func growStack(i int) byte {
	var frame [1536]byte
	return frame[i]
}

// onAbandon replaces the thread that a task has kept. The old one ends when the
// task does, if ever.
func (w *worker) onAbandon() {
	if w.thread != nil {
		w.releaseThread()
		w.onStarted()
	}
}

// releaseThread lets the thread end when its task does.
func (w *worker) releaseThread() {
	if w.thread != nil {
		close(w.thread)
		w.thread = nil
	}
}

// runThread runs runs on one OS thread that nothing else uses. The thread is
// never unlocked, so that it ends with the goroutine and takes with it whatever
// a C library has left in its thread-local state.
func (w *worker) runThread(runs <-chan *run) {
	runtime.LockOSThread()
	closed := false
	defer func() {
		if !closed {
			go w.runThread(runs) // a handler has ended this one by runtime.Goexit
		}
	}()
	for x := range runs {
		w.run(x)
	}
	closed = true
}

// run runs x unless it was revoked meanwhile. The router hears of the end in any case: by
// return, panic or runtime.Goexit.
func (w *worker) run(x *run) {
	if !x.state.CompareAndSwap(stateQueued, stateRunning) {
		return
	}
	w.row.running.Add(1)
	err := errGoexit
	var v verdict
	defer func() {
		if r := recover(); r != nil {
			err = &task.PanicError{Value: r, Stack: debug.Stack()}
		}
		if err != nil {
			v = w.pool.verdictOn(x, err, context.Cause(x.current()))
		}
		if v.err != nil {
			v.flatten()
		}
		w.row.running.Add(-1)
		w.pool.throttle.leave(x)
		x.ended = time.Now()
		if x.task.Load() != nil && v.action != reassignIt && !x.waits.Load() {
			if v.reason == reasonCancelled {
				w.pool.outcomes.cancelled.Add(1)
			}
			w.pool.durations.add(x.ended.Sub(x.began))
		}
		x.context.release()
		if x.key.ID != "" && !x.summed {
			x.sum = redelivery.Sum(w.pool.results.seed, x.message)
		}
		if x.state.CompareAndSwap(stateRunning, stateEnding) {
			x.verdict = v
			x.state.Store(stateDone)
		} else {
			w.row.abandoned.Add(-1)
			x.state.Store(stateOver)
		}
		if v.crash {
			w.crash(v.err) // first: what the router assigns from now on is not begun
		}
		w.pool.toRouter((*finished)(x))
		w.noteDone(x, &v)
		if w.pool.OnPanic == CrashWorker && v.stack != nil {
			w.crash(panicOf(&v))
		}
	}()
	w.pool.attempt(x, w.handle, &v)
	err = nil
}

// TaskDone is what the log says, at level debug, of each task that is done.
const TaskDone = "task done"

// noteDone logs a task that is done, on its own goroutine and after the router has heard of
// it: a terminal that is held must keep neither the router nor a delivery.
func (w *worker) noteDone(x *run, v *verdict) {
	switch log := w.pool.log; {
	case v.action != ackIt:
	case v.reason == reasonExpired:
		log.Info("dropping a task: it is too late to begin it", w.pool.named(x, "err", v.err)...)
	case log.Enabled(context.Background(), slog.LevelDebug):
		log.Debug(TaskDone, w.pool.named(x, "took", x.ended.Sub(x.began).Round(time.Microsecond))...)
	}
}

// attempt decodes and runs the task of a run, on the calling goroutine, and sets v to what
// became of it. A verdict is large, and is made only in calls that have returned when the handler
// runs: otherwise each task that waits would keep 8 KiB of stack in place of 4.
func (p *pool) attempt(x *run, handle task.HandlerFunc, v *verdict) {
	m := taskOf(p, x, v)
	if m == nil {
		return
	}
	ctx := &x.context
	ctx.run, ctx.base = x, x.generation.ctx
	if p.Timeout > 0 {
		limited, cancel := context.WithTimeoutCause(ctx.base, p.Timeout, ErrTimeout)
		defer cancel()
		ctx.base = limited
		m.Deadline, _ = limited.Deadline()
	}
	x.began = time.Now()
	x.waits.Store(p.Mode == Process)
	x.task.Store(m)
	if p.orders.cancels(x) { // after the Store: a mark that comes later finds the task running
		v.action, v.attempt, v.reason, v.err = deadLetterIt, m.Attempt, reasonCancelled, ErrCancelled
		return
	}
	conclude(p, x, handle(ctx, m), v)
}

// conclude sets v by what a handler has returned.
func conclude(p *pool, x *run, err error, v *verdict) {
	if err == nil {
		*v = x.context.succeeded(x.task.Load())
	} else {
		*v = p.verdictOn(x, err, context.Cause(&x.context))
	}
}

// taskOf returns the task of a run, or nil if v says why it does not run now. This is not done in
// the router, since a large body takes milliseconds in which the router would stand still.
func taskOf(p *pool, x *run, v *verdict) *task.Message {
	d, n := x.message, attemptOf(x.message)
	if *v = unread(p, d, n); v.action != 0 {
		return nil
	}
	m, err := p.Codec.Decode(rawOf(p, d))
	if err != nil {
		*v = unreadable(p, err, n)
		return nil
	}
	if !p.reads.Load() {
		p.reads.Store(true)
	}
	m.Queue, m.Attempt, m.Redelivered, m.Lost = p.Queue.Name, n, mayHaveReturned(d), x.deaths
	m.Priority = d.Priority
	if m.Expires.IsZero() {
		m.Expires, _ = job.Expires(d.Headers) // refuse has looked
	} else if *v = expired(d, m.Expires, p.Codec.Name(), time.Now()); v.action != 0 {
		return nil
	}
	if m.NotBefore.IsZero() && p.Forward == "" {
		return m
	}
	if wait := time.Until(m.NotBefore); wait > 0 || p.Forward != "" {
		*v = verdict{action: retryIt, attempt: n, after: wait, uncounted: true}
		return nil
	}
	return m
}

// unread is the verdict on attempt n of a message whose body need not be read, if it is one.
func unread(p *pool, d *broker.Delivery, n int) verdict {
	if len(d.Body) > p.MaxBody {
		err := fmt.Errorf("the body has %d bytes, the pool takes %d (max_body)", len(d.Body), p.MaxBody)
		return undecodable(n, reasonOversize, err)
	}
	if why, ok := d.Headers[broker.HeaderDropped]; ok {
		return undecodable(n, reasonDecode, fmt.Errorf("the headers could not be read: %v", why))
	}
	if len(d.Headers) == 0 { // to ask for the time costs more than the rest
		return verdict{}
	}
	return refuse(&p.Retry, d, time.Now())
}

// unreadable is the verdict on attempt n of a message that the codec has refused.
func unreadable(p *pool, err error, n int) verdict {
	switch {
	case errors.Is(err, task.ErrOversize):
		return undecodable(n, reasonOversize, err)
	case errors.Is(err, task.ErrForeign) && !p.reads.Load():
		return verdict{action: reassignIt, attempt: n, err: err, crash: true}
	}
	return undecodable(n, reasonDecode, err)
}

// rawOf is a delivery as the codec reads it.
func rawOf(p *pool, d *broker.Delivery) *task.Raw {
	raw := &task.Raw{
		MessageID: d.MessageID, Type: d.Type, ContentType: d.ContentType, Headers: d.Headers, Body: d.Body,
		ContentEncoding: d.ContentEncoding, MaxBody: p.MaxBody,
	}
	if raw.ContentType == job.ContentType {
		raw.ContentType = "application/json"
	}
	if p.Mode == Process {
		raw.Properties = &task.Properties{
			CorrelationID: d.CorrelationID, ReplyTo: d.ReplyTo, Expiration: d.Expiration, AppID: d.AppID, Timestamp: d.Timestamp,
			Priority: d.Priority, Persistent: d.Persistent, Exchange: d.Exchange, RoutingKey: d.RoutingKey,
		}
	}
	return raw
}

// crash ends the worker as if the failure of its task had been its own. What else it
// runs goes on and is settled: it is the next tasks that wait for its restart. Where
// several tasks do so, the worker is gone after the first.
func (w *worker) crash(err error) { w.pool.system.Send(w.self, &crashed{err}) }

// panicOf is the panic of a task, after flatten.
func panicOf(v *verdict) error {
	return &supervisor.PanicError{Value: strings.TrimPrefix(v.err.Error(), "panic: "), Stack: v.stack}
}

package actors

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/magne-actors/magne-actors/internal/taskcontext"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// poolProcesses is the state of a pool's worker processes. Any goroutine may use it.
type poolProcesses struct {
	options   atomic.Pointer[process.Options] // for the next worker process
	companion atomic.Pointer[process.Slot]    // the sidecar process, or nil
	shared    *sharedProcesses                // nil unless some of its workers use shared processes; set before the pool starts
	turns     process.Turns                   // of its own workers
	culprits  process.Culprits                // of its own workers
	since     time.Time                       // when the pool was created

	// What the processes have announced.
	concurrency atomic.Int64                 // 0 unless they choose it; written by the router
	schedules   atomic.Pointer[scheduleSet]  // of the newest process
	program     atomic.Pointer[declarations] // of the newest process
}

// slotWorker is the worker actor in mode Process. It combines the slot actor, which keeps a worker
// process running, with a worker that accepts runs from the router.
type slotWorker struct {
	*worker
	process actor.Actor
}

// Starts implements supervisor.Starter: the worker is up when its process is ready.
func (w *slotWorker) Starts() {}

// Drains implements supervisor.Drainer: the worker ends when its process has exited.
func (w *slotWorker) Drains() {}

// Receive never blocks.
func (w *slotWorker) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *assign:
		w.onAssign((*run)(m))
		return
	case *abandon:
		return // an abandoned task ends with its process
	case *actor.Started:
		w.tasks = make(chan *run, w.pool.Slots+w.pool.processes.options.Load().Ahead)
		self := ctx.Self() // w.self is not set: a crash of the process is reported by the slot
		w.row.slot.WatchCapacity(func(c process.Capacity) {
			w.pool.toRouter(&capacityChanged{w.index, self, c.Running > 0})
		})
	}
	w.process.Receive(ctx)
}

// errSubmitted is what submit returns, because its task has not ended yet.
var errSubmitted = errors.New("the job was submitted to a worker process")

// submit passes a task to the worker's process slot, where it may have to wait. When the slot returns
// the result, the run is queued again, because ending it may block. No goroutine waits in between,
// which halves this program's memory for 100,000 tasks that sleep in worker processes.
func (w *worker) submit(ctx context.Context, m *task.Message) error {
	x := ctx.(*taskContext).run
	w.row.slot.Submit(ctx, m, x.onBegin, func(err error) { //nolint:contextcheck // the run has its own context
		x.processErr = &err
		w.onAssign(x)
	})
	return errSubmitted
}

// Discards implements process.errorClassifier.
func (t *taskContext) Discards(err *process.TaskError) bool {
	onlyDiscards := Retry{DiscardOn: t.run.generation.pool.policyFor(t.run).DiscardOn}
	return !onlyDiscards.retries(kindOf(err), classesOf(err)...)
}

// onBegin notes that the worker process has started the task of x.
func (x *run) onBegin(now time.Time) {
	x.beganAt = now
	x.waits.Store(false)
	x.noteStartInStore()
}

// freshWorker creates the state of worker i that outlives restarts of its actor.
func (p *pool) freshWorker(i int) *workerRow {
	s := new(workerRow)
	if p.ProcessOf != "" {
		return s
	}
	switch p.Mode {
	case Process:
		s.slot = process.NewSlot(p.workerID(i), *p.processes.options.Load())
		s.slot.TakeTurns(&p.processes.turns)
		s.slot.ReplaceFailing(&p.processes.culprits)
		s.slot.RetryStarts(func(othersStart bool) bool {
			return (othersStart || p.processes.shared.takesJobs()) && !s.optional.Load() && p.WorkerRestart != supervisor.Temporary
		})
		noteCrash := p.processCrashes(&s.restarts, p.workerID(i), "slot")
		s.slot.WatchCrashes(func(c process.Crash) {
			if !s.optional.Load() { // otherwise Scale or the warning program_not_starting reports it
				noteCrash(c)
			}
		})
	case Oneshot:
		s.oneshot = process.NewOneshot(*p.processes.options.Load())
		s.oneshot.WatchCrashes(p.processCrashes(&s.restarts, p.workerID(i), "worker"))
	case Coroutine, Thread: // these modes keep no state outside the actor
	}
	return s
}

// newWorker creates the actor of worker i.
func newWorker(p *pool, i int) actor.Actor {
	w := &worker{pool: p, index: i, row: p.grow(i)}
	if p.ProcessOf != "" {
		w.handle = w.submitToOwner
		return w
	}
	if w.row.sharingPool != nil {
		b := &sharingWorker{worker: w}
		w.handle = b.submit
		return b
	}
	switch p.Mode {
	case Process:
		w.handle = w.submit
		return &slotWorker{w, w.row.slot.Actor()}
	case Oneshot:
		w.handle = w.row.oneshot.Run
		if p.retrying.Load() {
			return &oneshotProbe{w}
		}
	case Coroutine, Thread: // the pool's Mux runs the tasks
	}
	return w
}

// oneshotProbe is the worker with which a parked pool in mode Oneshot retries. It has no process to
// start, so it is up once it has found the program. Otherwise the pool would resume and take jobs that
// it cannot run.
type oneshotProbe struct{ *worker }

// programChecked is the result of looking for the program of a oneshotProbe.
type programChecked struct{ err error }

// Starts implements supervisor.Starter.
func (w *oneshotProbe) Starts() {}

// Receive never blocks.
func (w *oneshotProbe) Receive(ctx actor.Context) {
	w.worker.Receive(ctx)
	switch m := ctx.Message().(type) {
	case *actor.Started:
		report := func(err error) { w.pool.system.Send(w.self, &programChecked{err}) }
		goSafe(func() { report(w.row.oneshot.Check()) }, report)
	case *programChecked:
		if m.err != nil {
			w.crash(m.err)
			return
		}
		supervisor.Ready(ctx)
	}
}

// tellStopping notifies the pool's processes that a graceful shutdown has begun.
func tellStopping(p *pool) {
	for _, w := range p.workers.all() {
		if w.slot != nil {
			w.slot.Stopping()
		}
	}
	if p.stop.draining.Load() { // and not if only this pool is removed
		for _, s := range p.processes.shared.all() {
			s.Stopping()
		}
	}
	if s := p.processes.companion.Load(); s != nil {
		s.Stopping()
	}
}

// Companion is a sidecar process that runs the same program as a pool's workers. It gets no jobs from
// the queue and is not recycled. It is for work that an application does once, however many workers
// it has, and for requests that must be served while all workers are busy. Its MAGNE_SLOT begins with
// "companion:". The zero value is ready to use as Pool.Companion of one pool at a time.
type Companion struct {
	slot atomic.Pointer[process.Slot] // slot of the current incarnation; nil before the first start
}

// askCompanionAgain is how often Call retries while the process is not ready.
const askCompanionAgain = 50 * time.Millisecond

// Call runs a task in the companion and returns its result. It blocks until the task or ctx ends, and
// waits if the process is still starting. Calls run one at a time.
func (c *Companion) Call(ctx context.Context, name string, args json.RawMessage) ([]byte, error) {
	var r returned
	ctx = context.WithValue(ctx, taskcontext.ResultKey{}, &r)
	for {
		if s := c.slot.Load(); s != nil {
			if err := s.Run(ctx, &task.Message{Name: name, Args: args, Attempt: 1}); !errors.Is(err, process.ErrNotStarted) {
				return r.result, errors.Join(err, r.err)
			}
		}
		select {
		case <-time.After(askCompanionAgain):
		case <-ctx.Done():
			return nil, fmt.Errorf("actors: the companion is not ready: %w", context.Cause(ctx))
		}
	}
}

// returned is the result of a call.
type returned struct {
	result []byte
	err    error
}

// Return implements [taskcontext.Returner].
func (r *returned) Return(result []byte, err error) {
	r.result = result
	r.err = err
}

func companionID(pool string) string { return "companion:" + pool + "/1" }

// child returns the companion's subtree. Its supervisor never gives up, because the pool can run
// tasks without it. Each incarnation gets a new slot with the pool's current options, so a new
// process never overlaps with the old one, whose ports it may need.
func (c *Companion) child(p *pool) supervisor.Child {
	with := func(f func(*process.Slot)) {
		if s := p.processes.companion.Load(); s != nil {
			f(s)
		}
	}
	restarts := new(localRestarts)
	one := supervisor.Child{
		ID: companionID(p.Name), Kind: treenode.Control, Shutdown: max(companionDrain, p.processes.options.Load().ExitTimeout) + 10*time.Second,
		Producer: func() actor.Actor {
			o := p.processes.options.Load()
			spec := o.Spec
			spec.Main = spec.Template // so it has the threads and servers that the application started while loading
			s := process.NewSlot(companionID(p.Name), process.Options{
				Pool: o.Pool, Host: o.Host, Spec: spec, Secrets: o.Secrets, Log: o.Log, Logger: o.Logger,
				StartTimeout: o.StartTimeout, DrainTimeout: max(companionDrain, o.ExitTimeout), ExitTimeout: o.ExitTimeout,
			})
			s.WatchCrashes(p.processCrashes(restarts, companionID(p.Name), "control"))
			p.processes.companion.Store(s)
			c.slot.Store(s)
			return unawaited{s.Actor()}
		},
		Kill: func(*actor.PID, int) { with(func(s *process.Slot) { _ = s.Kill() }) }, // Kill fails only if the process has already exited
		Down: restarts.onDown,
		Inspect: func(n *supervisor.Node) {
			restarts.inspect(n)
			with(func(s *process.Slot) { s.Inspect(n) })
		},
	}
	patient := &supervisor.Spec{ // the backoff keeps the restarts below the limit
		Intensity: 20, Period: time.Second,
		Backoff: supervisor.Backoff{Initial: 100 * time.Millisecond, Factor: 2, Max: 30 * time.Second, ResetAfter: time.Minute},
	}
	return supervisor.Child{ID: "companion:" + p.Name, Kind: treenode.Supervisor, Supervisor: patient, Children: []supervisor.Child{one}}
}

// companionDrain is how long a stopping companion has to finish its current call, unless its pool has
// a longer ExitTimeout.
const companionDrain = 5 * time.Second

// unawaited hides that a slot's actor is a supervisor.Starter. An application that takes a minute to
// load must not delay the pools that start after it.
type unawaited struct{ actor.Actor }

// Drains implements supervisor.Drainer: the actor ends when its process has exited.
func (unawaited) Drains() {}

// process returns the worker's own process or the shared one that has its jobs, or nil.
func (w *workerRow) process() *process.Slot {
	if p := w.sharingPool; p != nil {
		return p.processes.shared.usedBy(w)
	}
	return w.slot
}

// capacity is for a worker that uses a process.
func (w *workerRow) capacity() process.Capacity {
	if p := w.sharingPool; p != nil {
		return p.processes.shared.capacityFor(w)
	}
	return w.slot.Capacity()
}

// runs returns how many tasks the worker is running, not counting those that wait for its process.
func (w *workerRow) runs() int64 {
	if slot := w.process(); slot != nil {
		return min(int64(slot.Running()), w.mailboxFill.Load()) // the process may be running the job of another pool
	}
	return w.running.Load()
}

package actors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"syscall"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// slotWorker is the worker actor in mode Process. It combines the slot actor, which keeps a worker
// process running, with a worker that accepts runs from the router.
type slotWorker struct {
	*worker
	process actor.Actor
	idle    chan *run // passes runs to goroutines that have finished a task; the actor closes it
}

// Starts implements supervisor.Starter: the worker is up when its process is ready.
func (w *slotWorker) Starts() {}

// Drains implements supervisor.Drainer: the worker ends when its process has exited.
func (w *slotWorker) Drains() {}

// Receive never blocks.
func (w *slotWorker) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *assign:
		select {
		case w.idle <- (*run)(m):
		default:
			// Goroutines: one for each task that the process has held concurrently. They end with the
			// actor.
			go w.runLoop((*run)(m))
		}
		return
	case *abandon:
		return // an abandoned task ends with its process
	case *actor.Stopping:
		close(w.idle)
	case *actor.Started:
		self := ctx.Self() // w.self is not set: a crash of the process is reported by the slot
		w.row.slot.WatchCapacity(func(c process.Capacity) {
			w.pool.toRouter(&capacityChanged{w.index, self, c.Running > 0})
		})
	}
	w.process.Receive(ctx)
}

// runLoop runs x and then waits for further runs. Reusing the goroutine avoids growing a new stack
// for each task.
func (w *slotWorker) runLoop(x *run) {
	growStack(0)
	for ; x != nil; x = <-w.idle {
		w.run(x)
	}
}

// offer passes a task to the worker's process slot, where it may have to wait.
func (w *worker) offer(ctx context.Context, m *task.Message) error {
	x := ctx.(*taskContext).run
	return w.row.slot.Offer(ctx, m, func(now time.Time) {
		x.began = now
		x.waits.Store(false)
	})
}

// freshWorker creates the state of worker i that outlives restarts of its actor.
func (p *pool) freshWorker(i int) *workerRow {
	s := new(workerRow)
	switch p.Mode {
	case Process:
		s.slot = process.NewSlot(p.workerID(i), *p.processOptions.Load())
		s.slot.WatchCrashes(func(c process.Crash) { p.onCrash(p.workerID(i), c) })
	case Oneshot:
		s.oneshot = process.NewOneshot(*p.processOptions.Load())
	case Coroutine, Thread: // these modes keep no state outside the actor
	}
	return s
}

// onCrash counts the crash of a worker process. It emits an event only if the slot replaced the
// process itself; otherwise the supervisor does.
func (p *pool) onCrash(worker string, c process.Crash) {
	p.outcomes.noteCrash(c.Exit)
	if c.Replaced && p.notify != nil {
		p.notify(supervisor.Event{Time: time.Now(), Type: EventCrashed, ID: worker, Kind: "slot", Error: c.Exit})
	}
}

// newWorker creates the actor of worker i.
func newWorker(p *pool, i int) actor.Actor {
	w := &worker{pool: p, index: i, row: p.grow(i)}
	switch p.Mode {
	case Process:
		w.handle = w.offer
		return &slotWorker{w, w.row.slot.Actor(), make(chan *run)}
	case Oneshot:
		w.handle = w.row.oneshot.Run
	default:
		w.handle = p.Mux.Run
	}
	return w
}

// tellStopping notifies the pool's processes that a graceful shutdown has begun.
func tellStopping(p *pool) {
	for _, w := range p.workers.all() {
		if w.slot != nil {
			w.slot.Stopping()
		}
	}
	if s := p.companion.Load(); s != nil {
		s.Stopping()
	}
}

// slot returns the process slot with that node id.
func (s *System) slot(id string) (*process.Slot, error) {
	for _, p := range s.pools.all() {
		for i, w := range p.workers.all() {
			switch {
			case p.workerID(i) != id:
			case w.slot != nil:
				return w.slot, nil
			case w.oneshot != nil:
				return nil, fmt.Errorf("actors: %q has a process for each of its tasks (mode oneshot): cancel a task to end that", id)
			}
		}
	}
	if s.system.Inspect(id) != nil {
		return nil, fmt.Errorf("actors: %q has no process of its own", id)
	}
	return nil, fmt.Errorf("actors: %q: %w", id, supervisor.ErrNotFound)
}

// Signal sends a signal to the process of a slot.
func (s *System) Signal(id string, sig syscall.Signal) error {
	slot, err := s.slot(id)
	if err != nil {
		return err
	}
	return slot.Signal(sig)
}

// Recycle replaces the process of a slot. It starts a new process, and once that is ready the old one
// finishes its tasks and exits. Recycle blocks until the new process is ready or ctx ends. The error
// says why the process could not be replaced.
func (s *System) Recycle(ctx context.Context, id string) error {
	slot, err := s.slot(id)
	if err != nil {
		return err
	}
	return slot.Recycle(ctx)
}

// Kill kills the process of a slot and all its child processes. Its running tasks are treated as if
// the process had crashed.
func (s *System) Kill(id string) error {
	slot, err := s.slot(id)
	if err != nil {
		return err
	}
	return slot.Kill()
}

// ErrKept is wrapped by the error of a ReplacePool that changed nothing: the new processes did not
// become ready, and the pool keeps running with the old ones.
var ErrKept = errors.New("the pool keeps its processes")

// rollout is a rolling replacement of a pool's processes with new options, one slot at a time. A slot
// whose new process does not become ready is retried at the end. After how.MaxUnready failures, the
// slots that were already replaced are rolled back.
type rollout struct {
	pool   *pool
	to     process.Options
	how    Roll
	rolled []*process.Slot
}

func (r *rollout) run(ctx context.Context) error {
	p := r.pool
	var todo []*process.Slot
	for _, w := range p.workers.all() {
		if w.slot != nil && !w.slot.Has(r.to) {
			todo = append(todo, w.slot)
		}
	}
	var errs []string
	for len(todo) > 0 {
		slot := todo[0]
		todo = todo[1:]
		err := slot.Replace(ctx, r.to)
		if err == nil {
			r.rolled = append(r.rolled, slot)
			continue
		}
		todo, errs = append(todo, slot), append(errs, err.Error())
		if len(errs) < cmp.Or(r.how.MaxUnready, 2) && ctx.Err() == nil {
			continue
		}
		why := strings.Join(errs, "; ")
		if err := r.back(ctx); err != nil {
			return fmt.Errorf("actors: pool %q has new and old processes: %s; going back: %w", p.Name, why, err)
		}
		return fmt.Errorf("actors: pool %q: %w: %s", p.Name, ErrKept, why)
	}
	return nil
}

// back rolls the replaced slots back. It continues after ctx has ended, because a half-replaced pool
// is of no use.
func (r *rollout) back(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollBackLimit)
	defer cancel()
	r.pool.log.Warn("the new processes do not become ready, going back to the old ones", "replaced", len(r.rolled))
	var errs []error
	for _, slot := range r.rolled {
		errs = append(errs, slot.Replace(ctx, *r.pool.processOptions.Load()))
	}
	return errors.Join(errs...)
}

const rollBackLimit = time.Minute

// canUpdateInPlace reports whether the pool can change to o without being stopped. Defaults must have
// been applied to o.
func (p *Pool) canUpdateInPlace(o Pool) bool {
	if p.Mode != Process || o.Mode != Process || p.Slots != o.Slots || (p.Size == nil) != (o.Size == nil) {
		return false
	}
	rest := func(o Pool) Pool {
		o.Process, o.Roll, o.Size, o.Workers, o.High, o.Low, o.Rise = nil, Roll{}, nil, 0, 0, 0, 0
		return o
	}
	return reflect.DeepEqual(rest(*p), rest(o))
}

// updateInPlace changes a running pool. It replaces the processes first, and changes nothing if that
// fails.
func (s *System) updateInPlace(ctx context.Context, p *pool, o Pool) error {
	options := s.processes(p.Name, *o.Process)
	if err := (&rollout{pool: p, to: options, how: o.Roll}).run(ctx); err != nil {
		return err
	}
	renewed := !reflect.DeepEqual(p.processOptions.Swap(&options).Spec, options.Spec)
	if err := (&rollout{pool: p, to: options, how: o.Roll}).run(ctx); err != nil { // for slots that were added meanwhile
		return err
	}
	if p.Companion != nil && renewed {
		if err := s.system.Restart(ctx, companionID(p.Name)); err != nil {
			return fmt.Errorf("actors: pool %q has new workers, but not its companion: %w", p.Name, err)
		}
	}
	if l := p.limits.Load(); l.base != o.High || l.rise != o.Rise || l.rise == 0 && l.low != o.Low {
		(&limits{o.High, o.Low, o.High, o.Rise}).set(p)
	}
	p.sizing.Store(o.Size)
	if o.Size != nil || int(p.size.Load()) == o.Workers {
		return nil
	}
	return p.scale(ctx, o.Workers)
}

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

// slotWorker is the worker of mode process: the actor of a slot, which keeps a
// process, that also takes tasks as a worker does.
type slotWorker struct {
	*worker
	process actor.Actor
	idle    chan *run // the actor sends and closes; goroutines that have ended a task receive
}

// Starts makes it a Starter: it is up when its process is.
func (w *slotWorker) Starts() {}

// Drains makes it a Drainer: it ends when its process has.
func (w *slotWorker) Drains() {}

// Receive never blocks.
func (w *slotWorker) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *assign:
		select {
		case w.idle <- (*run)(m):
		default:
			// Goroutines: as many as the process has had tasks at once; end with the actor.
			go w.stay((*run)(m))
		}
		return
	case *abandon:
		return // what it runs ends with its process
	case *actor.Stopping:
		close(w.idle)
	case *actor.Started:
		self := ctx.Self() // not crash's: a process panics on its own
		w.row.slot.WatchCapacity(func(c process.Capacity) {
			w.pool.toRouter(&workerAble{w.index, self, c.Running > 0})
		})
	}
	w.process.Receive(ctx)
}

// stay runs x, and later ones: each waits for the process on a goroutine, whose stack need not
// grow again.
func (w *slotWorker) stay(x *run) {
	growStack(0)
	for ; x != nil; x = <-w.idle {
		w.run(x)
	}
}

// offer gives a task to the worker's slot, where it may have to wait.
func (w *worker) offer(ctx context.Context, m *task.Message) error {
	x := ctx.(*taskContext).run
	return w.row.slot.Offer(ctx, m, func(now time.Time) {
		x.began = now
		x.waits.Store(false)
	})
}

// freshWorker makes what lasts of the worker with index i.
func (p *pool) freshWorker(i int) *workerRow {
	s := new(workerRow)
	switch p.Mode {
	case Process:
		s.slot = process.NewSlot(p.workerID(i), *p.latest.Load())
		s.slot.WatchCrashes(func(c process.Crash) { p.onCrash(p.workerID(i), c) })
	case Oneshot:
		s.oneshot = process.NewOneshot(*p.latest.Load())
	case Coroutine, Thread: // nothing of theirs outlives the actor
	}
	return s
}

// onCrash counts the crash of a worker process. The supervisor reports one that ends its slot.
func (p *pool) onCrash(worker string, c process.Crash) {
	p.outcomes.noteCrash(c.Exit)
	if c.Replaced && p.notify != nil {
		p.notify(supervisor.Event{Time: time.Now(), Type: EventCrashed, ID: worker, Kind: "slot", Error: c.Exit})
	}
}

// newWorker makes the actor of the worker with index i.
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

// tellStopping tells the processes of a pool that it has begun to stop.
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

// slot finds the slot of mode process with that id.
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

// Recycle replaces the process of a slot: the new one is started, and the old one
// finishes what it has when that is ready. It blocks until then or until ctx ends,
// and returns why there is no new one.
func (s *System) Recycle(ctx context.Context, id string) error {
	slot, err := s.slot(id)
	if err != nil {
		return err
	}
	return slot.Recycle(ctx)
}

// Kill kills the process of a slot with all that it has started. What it runs is
// treated as if the process had died by itself.
func (s *System) Kill(id string) error {
	slot, err := s.slot(id)
	if err != nil {
		return err
	}
	return slot.Kill()
}

// ErrKept is wrapped by the error of a ReplacePool that has changed nothing: the new
// processes did not get ready, and the pool runs on with the old ones.
var ErrKept = errors.New("the pool keeps its processes")

// rollout has the slots of a pool replace their processes by those of new options, one
// after the other, those that did not become ready once more at the end. After
// how.MaxUnready failures it gives up and gives the slots that have a new one an old
// one again.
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

// back also goes on when ctx has ended: half of the slots are of no use.
func (r *rollout) back(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollBackLimit)
	defer cancel()
	r.pool.log.Warn("the new processes do not become ready, going back to the old ones", "replaced", len(r.rolled))
	var errs []error
	for _, slot := range r.rolled {
		errs = append(errs, slot.Replace(ctx, *r.pool.latest.Load()))
	}
	return errors.Join(errs...)
}

const rollBackLimit = time.Minute

// canTurnInto reports whether a pool of mode Process need not be stopped to become
// o, which has its defaults.
func (p *Pool) canTurnInto(o Pool) bool {
	if p.Mode != Process || o.Mode != Process || p.Slots != o.Slots || (p.Size == nil) != (o.Size == nil) {
		return false
	}
	rest := func(o Pool) Pool {
		o.Process, o.Roll, o.Size, o.Workers, o.High, o.Low, o.Rise = nil, Roll{}, nil, 0, 0, 0, 0
		return o
	}
	return reflect.DeepEqual(rest(*p), rest(o))
}

// turnInto changes the pool while it runs, the processes first: if those cannot be
// replaced, nothing is changed.
func (s *System) turnInto(ctx context.Context, p *pool, o Pool) error {
	options := s.processes(p.Name, *o.Process)
	if err := (&rollout{pool: p, to: options, how: o.Roll}).run(ctx); err != nil {
		return err
	}
	renewed := !reflect.DeepEqual(p.latest.Swap(&options).Spec, options.Spec)
	if err := (&rollout{pool: p, to: options, how: o.Roll}).run(ctx); err != nil { // one that was added meanwhile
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

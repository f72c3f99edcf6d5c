package actors

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/magne-actors/magne-actors/internal/chans"
	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// This file lends worker processes to the pools with Size.SharedProcesses. A process runs the jobs of one worker
// at a time, so a timeout or a crash ends no job of another pool. shared_tree.go starts and stops the processes.
// Each pool also has a process of its own, because the long jobs of other pools can occupy all shared ones.

// sharedProcesses is a group of worker processes. Any goroutine may use it.
type sharedProcesses struct {
	id      string // of its supervisor
	system  *System
	first   *pool         // the pool whose options the processes have
	allBusy chan struct{} // wakes the autoscaler; its capacity is 1
	added   lastAddition

	mu      sync.Mutex // Mutex: held only to choose a process and to send messages
	slots   []*sharedSlot
	size    int // how many of the slots may be lent
	workers map[*workerRow]*sharingWorker
	newest  *declarations // nil until a process has started
}

// sharedSlot is one process of the group.
type sharedSlot struct {
	*process.Slot
	capacity func() process.Capacity // Slot.Capacity, which tests replace
	jobs     int                     // guarded by sharedProcesses.mu
	row      *workerRow              // the worker that has those jobs; guarded likewise
	user     atomic.Pointer[pool]    // the pool of those jobs, or of the last one
	restarts localRestarts
	optional atomic.Bool // autoscaling has added the slot, and it has not come up yet
}

// declarations are what a worker process reports about its program.
type declarations struct {
	tasks []string
	mwp.Declarations
}

// sharingWorker is the actor of a worker that has no process of its own.
type sharingWorker struct {
	*worker
	reported process.Capacity // guarded by sharedProcesses.mu
	worked   atomic.Bool      // a job has ended normally since the last crash
}

// Receive never blocks.
func (b *sharingWorker) Receive(ctx actor.Context) {
	b.worker.Receive(ctx)
	switch m := ctx.Message().(type) {
	case *keepsCrashing:
		supervisor.Quit(ctx, m.err)
	case *actor.Started:
		b.tasks = make(chan *run, b.pool.Slots+b.pool.Process.Ahead)
		if err := b.pool.processes.shared.join(b); err != nil {
			supervisor.Quit(ctx, err)
		}
	case *actor.Stopping:
		b.pool.processes.shared.leave(b)
	}
}

// submit is like that of a worker with its own process.
func (b *sharingWorker) submit(ctx context.Context, m *task.Message) error {
	x := ctx.(*taskContext).run
	slot := b.pool.processes.shared.acquire(b.row)
	if slot == nil { // another worker was faster, and the router has been told
		return process.ErrNotStarted
	}
	slot.Submit(ctx, m, x.onBegin, func(err error) { //nolint:contextcheck // the run has its own context
		b.pool.processes.shared.release(slot)
		b.countCrash(err)
		x.processErr = &err
		b.onAssign(x)
	})
	return errSubmitted
}

// countCrash fails the worker if its jobs keep crashing their processes. The pool's supervisor then applies its
// backoff and its restart limit, and the processes stay available for the other pools.
func (b *sharingWorker) countCrash(err error) {
	lost, crashed := errors.AsType[*process.LostError](err)
	switch {
	case errors.Is(err, process.ErrNotStarted):
	case !crashed:
		b.worked.Store(true)
	case lost.Company > 0, slices.Contains([]string{process.WhyTimeout, process.WhyNeighbour, process.WhyOperator, process.WhyShutdown}, lost.Why):
	default:
		if hadWorked := b.worked.Swap(false); !hadWorked {
			b.pool.system.Send(b.self, &keepsCrashing{err})
		}
	}
}

// keepsCrashing ends a sharingWorker. The group has already counted the crash.
type keepsCrashing struct{ err error }

func (g *sharedProcesses) join(b *sharingWorker) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.newest != nil {
		adopt, err := g.prepareFor(b.pool, g.newest)
		if err != nil {
			return err
		}
		adopt()
	}
	g.workers[b.row] = b
	g.report()
	return nil
}

func (g *sharedProcesses) leave(b *sharingWorker) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.workers[b.row] == b {
		delete(g.workers, b.row)
	}
}

// slotFor returns the ready process that w is using, or else the first free one, or nil. The caller holds mu.
func (g *sharedProcesses) slotFor(w *workerRow) (free *sharedSlot) {
	for _, s := range slices.Backward(g.slots[:g.size]) {
		switch {
		case s.capacity().Running == 0:
		case s.jobs == 0:
			free = s
		case s.row == w:
			return s
		}
	}
	return free
}

// acquire returns the process for one job of w, or nil. The caller must release it.
func (g *sharedProcesses) acquire(w *workerRow) *sharedSlot {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.slotFor(w)
	if s == nil {
		return nil
	}
	s.jobs++
	if s.jobs == 1 {
		s.row = w
		s.user.Store(w.sharingPool)
		g.report()
	}
	return s
}

func (g *sharedProcesses) release(s *sharedSlot) {
	g.mu.Lock()
	defer g.mu.Unlock()
	s.jobs--
	if s.jobs == 0 {
		g.report()
	}
}

// report tells the routers whose capacity has changed. The caller holds mu.
func (g *sharedProcesses) report() {
	for w, b := range g.workers {
		var c process.Capacity
		if s := g.slotFor(w); s != nil {
			c = s.capacity()
		}
		if c != b.reported {
			b.reported = c
			b.pool.toRouter(&capacityChanged{b.index, b.self, c.Running > 0})
		}
	}
	if g.slotFor(nil) == nil {
		chans.Notify(g.allBusy)
	}
}

// capacityFor returns how many jobs w can take now.
func (g *sharedProcesses) capacityFor(w *workerRow) process.Capacity {
	g.mu.Lock()
	defer g.mu.Unlock()
	if b := g.workers[w]; b != nil {
		return b.reported
	}
	return process.Capacity{}
}

// usedBy returns the process that has jobs of w, or nil.
func (g *sharedProcesses) usedBy(w *workerRow) *process.Slot {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, s := range g.slots {
		if s.jobs > 0 && s.row == w {
			return s.Slot
		}
	}
	return nil
}

// Prepare implements process.Scheduler. Package process calls PrepareProgram instead.
func (g *sharedProcesses) Prepare(string, []string, []task.Schedule) (adopt func(), err error) {
	return func() {}, nil
}

// PrepareProgram passes the declarations of a new process on to all pools of the group.
func (g *sharedProcesses) PrepareProgram(_ string, tasks []string, declared mwp.Declarations) (adopt func(), err error) {
	d := &declarations{tasks, declared}
	for _, p := range g.pools() {
		if _, err := g.prepareFor(p, d); err != nil {
			return nil, err
		}
	}
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.newest = d
		for _, p := range g.pools() { // one may have been added or removed since the check
			if adopt, err := g.prepareFor(p, d); err == nil {
				adopt()
			}
		}
	}, nil
}

func (g *sharedProcesses) prepareFor(p *pool, d *declarations) (adopt func(), err error) {
	return instance{g.system.fleet}.PrepareProgram(p.Name, d.tasks, d.Declarations)
}

func (g *sharedProcesses) pools() []*pool {
	return slices.DeleteFunc(slices.Clone(g.system.pools.all()), func(p *pool) bool { return p.processes.shared != g })
}

package actors

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// This file lends worker processes to the pools with Size.SharedProcesses. A process runs the jobs of one pool
// at a time, so a timeout or a crash affects no other pool. shared_tree.go starts and stops the processes.

// sharedProcesses is a group of worker processes. Any goroutine may use it.
type sharedProcesses struct {
	id      string // of its supervisor
	system  *System
	first   *pool         // the pool whose options the processes have
	allBusy chan struct{} // wakes the autoscaler; its capacity is 1

	mu        sync.Mutex // Mutex: held only to choose a process and to send messages
	slots     []*sharedSlot
	size      int // how many of the slots may be lent
	borrowers map[*pool]*borrower
	newest    *declarations // nil until a process has started
}

// sharedSlot is one process of the group.
type sharedSlot struct {
	*process.Slot
	jobs     int                  // guarded by sharedProcesses.mu
	user     atomic.Pointer[pool] // the pool of those jobs, or of the last one
	restarts localRestarts
}

// declarations are what a worker process reports about its program.
type declarations struct {
	tasks []string
	mwp.Declarations
}

// borrower is the actor of a worker that has no process of its own.
type borrower struct {
	*worker
	reported process.Capacity // guarded by sharedProcesses.mu
}

// Receive never blocks.
func (b *borrower) Receive(ctx actor.Context) {
	b.worker.Receive(ctx)
	switch ctx.Message().(type) {
	case *actor.Started:
		b.tasks = make(chan *run, b.pool.Slots+b.pool.Process.Ahead)
		if err := b.pool.shared.join(b); err != nil {
			supervisor.Quit(ctx, err)
		}
	case *actor.Stopping:
		b.pool.shared.leave(b)
	}
}

// submitBorrowed is like submit, for a borrower.
func (w *worker) submitBorrowed(ctx context.Context, m *task.Message) error {
	x := ctx.(*taskContext).run
	slot := w.pool.shared.acquire(w.pool)
	if slot == nil { // another pool was faster, and the router has been told
		return process.ErrNotStarted
	}
	slot.Submit(ctx, m, x.onBegin, func(err error) { //nolint:contextcheck // the run has its own context
		w.pool.shared.release(slot)
		x.slotErr = &err
		w.onAssign(x)
	})
	return errSubmitted
}

func (g *sharedProcesses) join(b *borrower) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.newest != nil {
		adopt, err := g.prepareFor(b.pool, g.newest)
		if err != nil {
			return err
		}
		adopt()
	}
	g.borrowers[b.pool] = b
	g.report()
	return nil
}

func (g *sharedProcesses) leave(b *borrower) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.borrowers[b.pool] == b {
		delete(g.borrowers, b.pool)
	}
}

// slotFor returns the ready process that p is using, or else the first free one, or nil. The caller holds mu.
func (g *sharedProcesses) slotFor(p *pool) (free *sharedSlot) {
	for _, s := range slices.Backward(g.slots[:g.size]) {
		switch {
		case s.Capacity().Running == 0:
		case s.jobs == 0:
			free = s
		case s.user.Load() == p:
			return s
		}
	}
	return free
}

// acquire returns the process for one job of p, or nil. The caller must release it.
func (g *sharedProcesses) acquire(p *pool) *sharedSlot {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.slotFor(p)
	if s == nil {
		return nil
	}
	s.jobs++
	if s.jobs == 1 {
		s.user.Store(p)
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
	for p, b := range g.borrowers {
		var c process.Capacity
		if s := g.slotFor(p); s != nil {
			c = s.Capacity()
		}
		if c != b.reported {
			b.reported = c
			p.toRouter(&capacityChanged{b.index, b.self, c.Running > 0})
		}
	}
	if g.slotFor(nil) == nil {
		wake(g.allBusy)
	}
}

// capacityFor returns how many jobs the first worker of p can take now.
func (g *sharedProcesses) capacityFor(p *pool) process.Capacity {
	g.mu.Lock()
	defer g.mu.Unlock()
	if b := g.borrowers[p]; b != nil {
		return b.reported
	}
	return process.Capacity{}
}

// usedBy returns the process that has jobs of p, or nil.
func (g *sharedProcesses) usedBy(p *pool) *process.Slot {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, s := range g.slots {
		if s.jobs > 0 && s.user.Load() == p {
			return s.Slot
		}
	}
	return nil
}

// Prepare implements process.Scheduler. PreparePolicies handles the schedules too.
func (g *sharedProcesses) Prepare(string, []string, []task.Schedule) (adopt func(), err error) {
	return func() {}, nil
}

// PreparePolicies passes the declarations of a new process on to all pools of the group.
func (g *sharedProcesses) PreparePolicies(_ string, tasks []string, declared mwp.Declarations) (adopt func(), err error) {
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
	in := instance{g.system.fleet}
	adoptSchedules, badSchedules := in.Prepare(p.Name, d.tasks, slices.Clone(d.Schedules))
	adoptPolicies, badPolicies := in.PreparePolicies(p.Name, d.tasks, d.Declarations)
	return func() {
		adoptPolicies()
		adoptSchedules()
	}, errors.Join(badSchedules, badPolicies)
}

func (g *sharedProcesses) pools() []*pool {
	return slices.DeleteFunc(slices.Clone(g.system.pools.all()), func(p *pool) bool { return p.shared != g })
}

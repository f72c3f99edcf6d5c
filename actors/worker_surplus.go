package actors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file changes the number of a pool's workers. Stopping a worker process would interrupt its jobs, so only
// idle ones are stopped. A surplus worker that has jobs gets no new ones, and is checked again later. If another
// worker is idle by then, that one is stopped instead. In the other modes, a task outlives its worker.

// surplusCheckEvery is how often a pool with surplus workers looks for idle ones.
const surplusCheckEvery = 100 * time.Millisecond

// scale sets the number of workers of an autoscaled pool; see setSize.
func (p *pool) scale(ctx context.Context, workers int) error {
	return p.changeWorkers(ctx, func() error { return p.setSize(ctx, workers) })
}

// setSize blocks until the new workers are up, or the idle surplus ones are down. It waits for a supervisor that is
// restarting. A pool whose supervisor has given up keeps the old number. The caller holds scaling.changes.
func (p *pool) setSize(ctx context.Context, workers int) error {
	old := p.size.Swap(int64(workers))
	staysDown := func() bool { return p.parked.Load() || p.gaveUp.Load() != nil || p.isDraining() }
	err := retryDuringRestart(ctx, staysDown, func() error { return p.resize(ctx, old, workers) })
	if errors.Is(err, supervisor.ErrNotRunning) {
		p.size.Store(old)
		if p.stop.draining.Load() {
			return fmt.Errorf("%w: %w", errShuttingDown, err)
		}
		p.noteSurplus()
		return fmt.Errorf("actors: scale %s: %w: it keeps its %d workers, restart it first", p.Name, supervisor.ErrNotRunning, old)
	}
	return err
}

// noteSurplus schedules the removal of the workers that a failed growth has left.
func (p *pool) noteSurplus() {
	n := p.system.Inspect("pool:" + p.Name)
	if p.Mode == Process && n != nil && int64(len(n.Children)) > p.size.Load() {
		p.scaling.hasSurplus.Store(true)
		p.checkSurplusLater()
	}
}

// setFixedSize is like setSize, but returns to the old number if a new worker does not start. It continues after ctx
// has ended, until cancelGrowthBeyond is called.
func (p *pool) setFixedSize(ctx context.Context, workers int) error {
	ctx = context.WithoutCancel(ctx)
	old := int(p.size.Load())
	growth, cancel := context.WithCancel(ctx)
	defer cancel()
	if workers > old {
		p.scaling.cancelGrowth.Store(&cancel)
	}
	err := p.setSize(growth, workers)
	if err == nil || errors.Is(err, supervisor.ErrNotRunning) {
		return err
	}
	p.log.Warn("the pool returns to its old size", "workers", old, "wanted", workers, "err", err) // the caller may have left

	p.size.Store(int64(old)) // so that it also applies if the supervisor has given up meanwhile
	p.noteSurplus()
	return errors.Join(fmt.Errorf("actors: pool %q: %w: %w", p.Name, ErrKept, err), p.setSize(ctx, old))
}

// cancelGrowthBeyond makes a setFixedSize that continues in the background return to its old number, if it aims at
// more than workers. Otherwise the correction of a wrong size would wait until all unwanted processes have loaded.
func (p *pool) cancelGrowthBeyond(workers int) {
	if cancel := p.scaling.cancelGrowth.Load(); cancel != nil && p.size.Load() > int64(workers) {
		(*cancel)()
	}
}

// changeWorkers calls change once no other is in progress, and blocks until it has returned or ctx ends. The
// lock is held until change returns, so that the next one never counts a worker that is being stopped.
func (p *pool) changeWorkers(ctx context.Context, change func() error) error {
	if err := p.scaling.changes.lock(ctx); err != nil {
		return err
	}
	result := make(chan error, 1)
	end := func(err error) {
		p.scaling.changes.unlock()
		result <- err
	}
	goSafe(func() { end(change()) }, end)
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return fmt.Errorf("actors: pool %s: the change continues in the background: %w", p.Name, context.Cause(ctx))
	}
}

func (p *pool) resize(ctx context.Context, old int64, workers int) error {
	shrinks := int64(workers) < old || p.scaling.hasSurplus.Load()
	if p.Mode == Process && p.ProcessOf == "" && shrinks {
		p.scaling.hasSurplus.Store(true)
		if err := p.removeSurplus(ctx); err != nil || p.scaling.hasSurplus.Load() {
			return err
		}
	}
	if int64(workers) > old {
		p.scaling.growsFrom.Store(old)
		defer p.endGrowth()
	}
	return p.system.Scale(ctx, "pool:"+p.Name, workers)
}

func (p *pool) endGrowth() {
	p.scaling.growsFrom.Store(0)
	for _, w := range p.workers.all() {
		w.isNew.Store(false)
	}
}

// removeSurplus stops the surplus workers that are idle, and blocks until they are down, even if ctx ends. The
// caller holds scaling.changes.
func (p *pool) removeSurplus(ctx context.Context) error {
	defer p.checkSurplusLater()
	for {
		idle, busy, err := p.askForSurplus()
		if err != nil {
			return err
		}
		if len(idle) == 0 {
			p.scaling.hasSurplus.Store(busy > 0)
			return nil
		}
		if err := p.stopWorkers(context.WithoutCancel(ctx), idle); err != nil {
			return err
		}
	}
}

// checkSurplusLater schedules removeSurplus if it is needed. It does not block. The checks end with the router,
// and pool.onUp resumes them.
func (p *pool) checkSurplusLater() {
	if !p.scaling.hasSurplus.Load() || p.scaling.checkScheduled.Swap(true) {
		return
	}
	time.AfterFunc(surplusCheckEvery, func() {
		p.scaling.checkScheduled.Store(false)
		if g := p.generation.Load(); g != nil && g.ctx.Err() == nil {
			_ = p.changeWorkers(g.ctx, func() error { return p.removeSurplus(g.ctx) }) // a failed check is repeated
		}
	})
}

// surplusRequest asks the router to choose the surplus workers, because only the router can keep an idle worker
// from getting a job.
type surplusRequest struct {
	workers []int // all that the supervisor has
	size    int   // how many of them stay

	idle []int
	done chan struct{} // the router closes it when it has set idle
}

// askForSurplus returns the surplus workers that may be stopped, and the number of those that still have jobs.
func (p *pool) askForSurplus() (idle []int, busy int, err error) {
	g := p.generation.Load()
	n := p.system.Inspect("pool:" + p.Name)
	if g == nil || n == nil || n.State != treenode.Up {
		return nil, 0, supervisor.ErrNotRunning
	}
	exists := map[string]bool{}
	for _, w := range n.Children {
		exists[w.ID] = true
	}
	m := &surplusRequest{size: int(p.size.Load()), done: make(chan struct{})}
	for i := range p.workers.all() {
		if exists[p.workerID(i)] {
			m.workers = append(m.workers, i)
		}
	}
	p.toRouter(m)
	select {
	case <-m.done:
		return m.idle, max(len(m.workers)-m.size-len(m.idle), 0), nil
	case <-g.ctx.Done():
		return nil, 0, supervisor.ErrNotRunning
	}
}

// stopWorkers removes the workers concurrently, and returns the first error.
func (p *pool) stopWorkers(ctx context.Context, workers []int) (err error) {
	results := make(chan error, len(workers))
	report := func(err error) { results <- err }
	for _, i := range workers {
		goSafe(func() { report(p.system.Remove(ctx, p.workerID(i))) }, report)
	}
	for range workers {
		err = cmp.Or(err, <-results)
	}
	return err
}

// onSurplusRequest withholds new jobs from the surplus workers. Until those are gone, their jobs count towards
// what the remaining workers may run.
func (d *dispatcher) onSurplusRequest(m *surplusRequest) {
	surplus := len(m.workers) - m.size
	for rank, i := range d.inOrderOfRemoval(m.workers, m.size) {
		d.setSurplus(i, rank < surplus)
		if rank < surplus && d.mailboxes.Depth(i) == 0 {
			m.idle = append(m.idle, i)
		}
	}
	limit := 0
	if len(m.idle) < surplus {
		limit = m.size * d.pool.jobsPerProcess()
	}
	d.mailboxes.SetLimit(limit)
	close(m.done)
}

// inOrderOfRemoval puts idle workers first. It then prefers those that take no jobs anyway, which keeps an
// earlier choice, then those with few jobs, and then high numbers.
func (d *dispatcher) inOrderOfRemoval(workers []int, size int) []int {
	required := min(d.pool.requiredWorkers(), size)
	rows := d.pool.workers.all()
	d.mailboxes.Grow(len(rows))
	jobs := d.mailboxes.Depth
	return slices.SortedFunc(slices.Values(workers), func(a, b int) int {
		return cmp.Or(
			falseFirst(a < required, b < required),
			falseFirst(jobs(a) > 0, jobs(b) > 0),
			falseFirst(rows[a].up, rows[b].up),
			cmp.Compare(jobs(a), jobs(b)),
			cmp.Compare(b, a),
		)
	})
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

func (d *dispatcher) setSurplus(i int, surplus bool) {
	w := d.worker(i)
	if was := w.surplus.Swap(surplus); was == surplus {
		return
	}
	switch {
	case surplus:
		d.close(i)
	case w.pid != nil && w.capacity().Running > 0:
		d.open(i)
	}
}

// requiredWorkers returns how many of the first workers no other can replace; see Size.SharedProcesses and
// Pool.ProcessOf.
func (p *pool) requiredWorkers() int {
	switch {
	case p.processes.shared != nil:
		return p.Size.Min
	case slices.ContainsFunc(p.pools.all(), func(q *pool) bool { return q.ProcessOf == p.Name }):
		return 1
	}
	return 0
}

// jobsPerProcess returns how many jobs a worker process runs at once, which is at least 1.
func (p *pool) jobsPerProcess() int {
	most := 1
	for _, w := range p.workers.all() {
		most = max(most, w.capacity().Running)
	}
	return most
}

// excessWorkers returns how many workers beyond size the running jobs would fill.
func (p *pool) excessWorkers(size int) int {
	if !p.scaling.hasSurplus.Load() {
		return 0
	}
	each := p.jobsPerProcess()
	jobs := 0
	for _, w := range p.workers.all() {
		jobs += min(int(w.mailboxFill.Load()), each)
	}
	return max((jobs+each-1)/each-size, 0)
}

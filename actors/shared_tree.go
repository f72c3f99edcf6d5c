package actors

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
)

// This file supervises the processes that pools share, and keeps one of them free.

// leastShared processes always run, so that one long job makes no other pool wait for a process to start.
const leastShared = 2

// share gives p the group of an equal pool among others, or a new one. A burst shares nothing, because
// each of its pools must end if the program does not start.
func (s *System) share(p *pool, others []*pool) (isNew bool) {
	if p.Size == nil || !p.Size.SharedProcesses || s.opts.Burst != nil {
		return false
	}
	i := slices.IndexFunc(others, func(q *pool) bool { return q.shared != nil && sameProcesses(&p.Pool, &q.Pool) })
	if i >= 0 {
		p.shared = others[i].shared
	} else {
		s.groups++
		p.shared = &sharedProcesses{
			id: fmt.Sprint("shared:", s.groups), system: s, first: p, allBusy: make(chan struct{}, 1), borrowers: map[*pool]*borrower{},
		}
		p.shared.grow(leastShared)
	}
	first := p.workers.all()[0]
	first.slot = nil
	first.borrows = p
	return i < 0
}

func sameProcesses(a, b *Pool) bool {
	x := *a.Process
	y := *b.Process
	x.Pool = y.Pool
	if x.MaxConcurrency > 0 && y.MaxConcurrency > 0 { // it depends on the number of workers
		x.MaxConcurrency = y.MaxConcurrency
	}
	return a.Store == b.Store && reflect.DeepEqual(x, y)
}

// groupsOf returns each group that the pools use once.
func groupsOf(pools []*pool) (all []*sharedProcesses) {
	for _, p := range pools {
		if p.shared != nil && !slices.Contains(all, p.shared) {
			all = append(all, p.shared)
		}
	}
	return all
}

// start adds the group to a running System.
func (g *sharedProcesses) start(ctx context.Context) error {
	for _, c := range g.children() {
		if err := g.system.addChild(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

// stopIfUnused removes a group whose last pool has been removed. g may be nil.
func (g *sharedProcesses) stopIfUnused(ctx context.Context) (err error) {
	if g == nil || len(g.pools()) > 0 {
		return nil
	}
	for _, c := range slices.Backward(g.children()) {
		err = errors.Join(err, g.system.system.Remove(ctx, c.ID))
	}
	return err
}

func (g *sharedProcesses) children() []supervisor.Child {
	spec := *g.first.Supervise
	spec.Strategy = supervisor.Dynamic
	spec.OnExhausted = supervisor.ParkAndRetry
	return []supervisor.Child{
		{ID: g.id, Kind: treenode.Supervisor, Supervisor: &spec, Size: leastShared, Template: g.slotChild},
		{ID: "size:" + g.id, Kind: treenode.Control, Producer: supervisor.Service(g.system.log, g.autoscale)},
	}
}

func (g *sharedProcesses) slotID(i int) string { return fmt.Sprintf("%s/%d", g.id, i+1) }

// all returns the slots, including those that autoscaling has stopped. g may be nil.
func (g *sharedProcesses) all() []*sharedSlot {
	if g == nil {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.slots
}

// slotChild returns the specification of process n, counted from 1.
func (g *sharedProcesses) slotChild(n int) supervisor.Child {
	s := g.all()[n-1]
	return supervisor.Child{
		ID: g.slotID(n - 1), Kind: treenode.Slot, Shutdown: g.first.WorkerShutdown, Producer: s.Actor, Down: s.restarts.onDown,
		Kill: func(*actor.PID, int) { _ = s.Kill() }, // fails only if the process has already exited
		Inspect: func(node *supervisor.Node) {
			s.restarts.inspect(node)
			s.Inspect(node)
			node.Running = nil // the worker that uses the process counts its jobs
			node.Scaling = n > leastShared && isStartingOrStopping(node)
		},
	}
}

// grow makes n slots available. The caller then starts their processes.
func (g *sharedProcesses) grow(n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for len(g.slots) < n {
		g.slots = append(g.slots, g.newSlot(g.slotID(len(g.slots))))
	}
	g.size = n
}

// shrink withdraws the last slot unless it has jobs. The caller then stops its process.
func (g *sharedProcesses) shrink() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.slots[g.size-1].jobs > 0 {
		return false
	}
	g.size--
	g.report()
	return true
}

func (g *sharedProcesses) newSlot(id string) *sharedSlot {
	s := new(sharedSlot)
	o := *g.first.Process
	o.Pool = g.id
	o.Scheduler = g
	o.Logger = slog.New(userLog{o.Logger.Handler(), s})
	s.Slot = process.NewSlot(id, o)
	s.WatchCapacity(func(process.Capacity) {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.report()
	})
	s.WatchCrashes(func(c process.Crash) {
		if p := s.user.Load(); p != nil {
			p.processCrashes(&s.restarts, id, treenode.Slot)(c)
			return
		}
		for _, p := range g.pools() { // the program does not start, which concerns them all
			p.outcomes.noteCrash(c)
		}
	})
	return s
}

// load counts the lack of a free process as a waiting job, and does not count one free process as idle.
func (g *sharedProcesses) load() load {
	g.mu.Lock()
	defer g.mu.Unlock()
	free := 0
	for _, s := range g.slots[:g.size] {
		if s.jobs == 0 {
			free++
		}
	}
	return load{workers: g.size, idle: max(free-1, 0), waiting: max(1-free, 0), lastBusy: g.slots[g.size-1].jobs > 0}
}

// autoscale runs until ctx ends.
func (g *sharedProcesses) autoscale(ctx context.Context) error {
	sizes := sizer{Size: Size{Min: leastShared, IdleTTL: g.first.Size.IdleTTL, ScaleUpAfter: g.first.Size.ScaleUpAfter}}
	for resting := false; awaitLoadCheck(ctx, resting, g.allBusy); {
		l := g.load()
		sizes.Max = max(len(g.pools()), l.workers)
		next := sizes.next(l, time.Now())
		resting = l.workers == leastShared && l.waiting == 0
		if next == l.workers || g.system.stop.draining.Load() {
			continue
		}
		if next > l.workers {
			g.grow(next)
		} else if !g.shrink() {
			continue
		}
		if err := g.system.system.Scale(ctx, g.id, next); err != nil && ctx.Err() == nil {
			g.system.log.Warn("cannot change the number of shared processes", "id", g.id, "to", next, "err", err)
		}
	}
	return nil
}

// userLog attributes the output of a shared process to the pool whose jobs it runs.
type userLog struct {
	slog.Handler
	slot *sharedSlot
}

// WithAttrs implements slog.Handler.
func (l userLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	attrs = slices.DeleteFunc(slices.Clone(attrs), func(a slog.Attr) bool { return a.Key == "pool" })
	return userLog{l.Handler.WithAttrs(attrs), l.slot}
}

// Handle implements slog.Handler.
func (l userLog) Handle(ctx context.Context, r slog.Record) error {
	if p := l.slot.user.Load(); p != nil {
		r = r.Clone()
		r.AddAttrs(slog.String("pool", p.Name))
	}
	return l.Handler.Handle(ctx, r)
}

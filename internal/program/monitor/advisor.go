package monitor

import (
	"cmp"
	"os"
	"slices"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/health"
	"github.com/magne-actors/magne-actors/supervisor"
)

// advisor adds advice about concurrency to the reports that the Monitor makes anyway.
type advisor struct {
	origin   origin
	measured map[string]*measurement // by pool
	logged   []string                // the pools whose advice has been logged
}

// advise sets the advice in a report that was made from in. It returns the pools that get advice for the first time.
func (a *advisor) advise(system *actors.System, in *health.Input, work *control.Work) (first []control.PoolWork) {
	before := a.measured
	a.measured = map[string]*measurement{}
	for i := range work.Pools {
		p := &work.Pools[i]
		s := &in.Pools[i]
		if p.Pool == jobstore.Queue || !waitsForWorkers(p, s, work.Warnings) {
			continue
		}
		w := workersOf(system, s)
		if w == nil {
			continue
		}
		w.quota = osproc.CPUQuota(os.DirFS("/"))
		m := cmp.Or(before[p.Pool], new(measurement))
		a.measured[p.Pool] = m
		m.update(in.Now, s, w, osproc.CPUDemand)
		p.Advice = a.origin.advice(w, s, m.factor)
		if p.Advice != "" && !slices.Contains(a.logged, p.Pool) {
			a.logged = append(a.logged, p.Pool)
			first = append(first, *p)
		}
	}
	return first
}

// workers describes the running workers of a pool.
type workers struct {
	pool        *actors.Pool
	count, each int     // how many there are, and how many jobs each runs at once
	sdk         string  // such as "py/0.6.0"
	limited     int64   // how many of their jobs had a limit
	pids        []int   // the processes that run the jobs, except shared ones
	sharing     int     // how many workers use a shared process, which other pools use too
	cpus        int     // how many CPUs they would use if the jobs were CPU-bound
	quota       float64 // the CPU limit of the instance, or 0 or +Inf if there is none
}

func (w *workers) slots() int { return w.count * w.each }

// hasLowCPULimit reports whether the workers may use fewer CPUs than their load is compared with. That is one for
// each process, and at most GOMAXPROCS, which Go never lowers below 2 for a limit.
func (w *workers) hasLowCPULimit() bool {
	isBelow := func(limit, cpus float64) bool { return limit > 0 && limit < cpus }
	return isBelow(w.quota, 2) || w.pool.Process != nil && isBelow(w.pool.Process.Spec.Limits.CPU, 1)
}

// workersOf returns nil if the pool is gone, or if one of its processes is not ready.
func workersOf(system *actors.System, s *actors.PoolStats) *workers {
	pools := system.Options().Pools
	i := slices.IndexFunc(pools, func(p actors.Pool) bool { return p.Name == s.Pool })
	if i < 0 || s.Workers == 0 {
		return nil
	}
	details := system.PoolDetails(s.Pool)
	w := &workers{pool: &pools[i], count: int(s.Workers), each: details.Concurrency, sdk: details.SDK, limited: details.Limited}
	if w.pool.Mode != actors.Process {
		w.each = w.pool.Slots
		w.pids = []int{os.Getpid()}
		w.cpus = min(w.slots(), 2) // jobs that compute under one lock keep only one CPU busy, however many there are
		return w
	}
	w.addProcesses(system.Inspect(s.Pool))
	if w.each == 0 || len(w.pids) == 0 || len(w.pids)+w.sharing != w.count {
		return nil
	}
	w.cpus = w.count // a process of Python or Node.js computes on one CPU
	return w
}

func (w *workers) addProcesses(n *supervisor.Node) {
	if n == nil {
		return
	}
	if n.PID != nil && n.MailboxSize != nil && *n.MailboxSize > 0 { // a sidecar has no mailbox for jobs
		w.pids = append(w.pids, *n.PID)
	}
	if n.Shares != "" {
		w.sharing++
	}
	for _, c := range n.Children {
		w.addProcesses(c)
	}
}

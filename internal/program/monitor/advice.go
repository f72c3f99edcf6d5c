package monitor

import (
	"runtime"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file decides whether a pool would finish its waiting jobs sooner with a higher concurrency.

const (
	// A measurement lasts at least minPeriod, and until each slot has finished minJobs on average. It thus
	// covers whole jobs, which may wait first and compute later.
	minPeriod = 8 * time.Second
	minJobs   = 3
	// minOccupied is the share of their time that the slots must spend in jobs that succeed. It is lower if
	// jobs hang or time out, or if the slots wait for the broker, the job store or a unique key.
	minOccupied = 0.7
	// maxLoad is the share of their CPUs up to which workers use little CPU. The advice aims at targetLoad.
	maxLoad    = 0.25
	targetLoad = 0.75
	maxFactor  = 10
	// maxLimited is the share of the jobs whose task may have a limit.
	maxLimited = 0.2
)

// usage is what the workers of a pool have done up to some moment.
type usage struct {
	at                time.Time
	succeeded, putOff int64
	limited           int64         // jobs that had a limit
	inJobs            time.Duration // the total duration of the jobs that succeeded
	cpu               time.Duration // see osproc.CPUDemand
}

// waitsForWorkers reports whether a pool has a backlog that no fault or limit explains.
func waitsForWorkers(w *control.PoolWork, s *actors.PoolStats, warnings []supervisor.Warning) bool {
	working := w.Condition == control.Busy || w.Condition == control.Behind
	limited := s.Throttle != nil || len(w.Backlog) > 0 || s.AloneIn != "" || s.Suspects > 0
	hanging := w.Overdue+s.Abandoned > 0
	allUp := s.Workers >= s.Size
	slowServer := slices.ContainsFunc(warnings, func(x supervisor.Warning) bool {
		return x.Kind == warning.StoreSlow || x.Kind == warning.StoreUnavailable || x.Kind == warning.PublishingFailing
	})
	return working && w.Waiting() > s.Running && allUp && !limited && !hanging && !slowServer
}

// raiseFactor returns how many times as many jobs the workers could run at once, or 0 if that would not help.
// slots is how many they run now, and cpus is how many CPUs they could keep busy.
func raiseFactor(from, to usage, slots, cpus int) int {
	elapsed := to.at.Sub(from.at).Seconds()
	occupied := (to.inJobs - from.inJobs).Seconds() / elapsed / float64(slots)
	load := (to.cpu - from.cpu).Seconds() / elapsed / float64(cpus)
	// Limits are not checked while all slots are busy, so a limit may already be reached.
	mayBeLimited := float64(to.limited-from.limited) > maxLimited*float64(to.succeeded-from.succeeded)
	if mayBeLimited || occupied < minOccupied || to.putOff != from.putOff || load <= 0 || load > maxLoad {
		return 0
	}
	return int(min(targetLoad/load, maxFactor))
}

// measurement observes the workers of one pool while jobs wait for them.
type measurement struct {
	pids   []int
	slots  int
	start  usage
	factor int // the result of the last complete period
}

// update ends the current period if it is long enough. It calls demand only at the start and the end of a period.
func (m *measurement) update(now time.Time, s *actors.PoolStats, w *workers, demand func(pid int) (time.Duration, bool)) {
	u := usage{at: now, succeeded: s.Outcomes.Succeeded, putOff: s.PutOff, limited: w.limited, inJobs: s.Outcomes.SuccessTime}
	jobs := u.succeeded - m.start.succeeded
	same := slices.Equal(m.pids, w.pids) && m.slots == w.slots() && jobs >= 0
	elapsed := now.Sub(m.start.at)
	if same && (elapsed < minPeriod || jobs < int64(minJobs*m.slots)) {
		if elapsed > minPeriod+minJobs*s.Outcomes.LongestTime { // the jobs have begun to hang or fail
			m.factor = 0
		}
		return
	}
	for _, pid := range w.pids {
		d, ok := demand(pid)
		if !ok {
			*m = measurement{}
			return
		}
		u.cpu += d
	}
	u.cpu += u.cpu / time.Duration(len(w.pids)) * time.Duration(w.sharing) // assume that shared processes use as much CPU as the others
	next := measurement{pids: w.pids, slots: w.slots(), start: u}
	if same {
		next.factor = raiseFactor(m.start, u, m.slots, min(w.cpus, runtime.GOMAXPROCS(0)))
	}
	*m = next
}

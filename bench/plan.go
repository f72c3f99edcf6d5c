package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/bench/internal/report"
)

// workload describes the jobs that every target is given.
type workload struct {
	name      string
	bytes     int   // size of the text in a job's arguments
	sizes     []int // job counts to measure; 0 means chosen from the target's speed
	processes []int // process counts to measure; 0 means the target's default
}

func workloads() []workload {
	return []workload{
		{report.Empty, 16, []int{0}, []int{0}},
		{report.Start, 16, []int{110}, []int{0}},
		{report.Sleep, 16, []int{100, 1000, 5000, 10_000, 100_000}, []int{0}},
		{report.Small, 1000, []int{0}, []int{0}},
		{report.Large, 100_000, []int{0}, []int{0}},
		{report.Processes, 16, []int{5000}, []int{1, 2, 3, 4, 5, 6}},
	}
}

func (w workload) sleeps() bool { return w.name == report.Sleep || w.name == report.Processes }

// trial is a planned run of one workload on one target.
type trial struct {
	work   workload
	target *target
	n      int
	fixed  int // number of processes; 0 means the target's default
	bound  time.Duration
}

func (t *trial) String() string {
	return fmt.Sprintf("%s: %s, %d tasks, processes: %d", t.work.name, t.target.Name, t.n, t.processes())
}

// record returns a Run with the fields that are known before the trial starts.
func (t *trial) record() report.Run {
	return report.Run{Work: t.work.name, System: t.target.Name, N: t.n, Processes: t.processes()}
}

// least returns a lower bound on the trial's duration: the time that its tasks must sleep at the
// target's concurrency.
func (t *trial) least() time.Duration {
	if !t.work.sleeps() {
		return 0
	}
	return idealLatency(t.n, t.processes()*t.concurrency(0))
}

// light reports whether the trial leaves the machine mostly idle after startup, so that it can run
// alongside others.
func (t *trial) light() bool {
	return t.work.name == report.Sleep && t.n <= 1000 || t.work.name == report.Processes && t.n <= 5000
}

// trialGroups returns the trials of a round in groups. The trials in a group run concurrently,
// longest first. Every other round reverses the targets, because the broker's state changes during a
// round and would favour one position.
func trialGroups(w workload, cs []*target, round int, bound time.Duration) [][]*trial {
	if cs = slices.Clone(cs); round%2 == 1 {
		slices.Reverse(cs)
	}
	var all [][]*trial
	for _, processes := range w.processes {
		var together []*trial
		for _, n := range w.sizes {
			for _, c := range cs {
				if t := (&trial{w, c, n, processes, bound}); t.light() {
					together = append(together, t)
				} else {
					all = append(all, []*trial{t})
				}
			}
		}
		slices.SortStableFunc(together, func(a, b *trial) int { return cmp.Compare(b.least(), a.least()) })
		all = append(all, together)
	}
	return all
}

// due reports whether the trial still has to run in this round, given the earlier runs. A trial that
// did not finish is not repeated, and a Sleep trial is skipped if a smaller one timed out.
func (t *trial) due(runs []report.Run, round int) bool {
	mine, made := t.record(), 0
	for _, r := range runs {
		if r.Work != mine.Work || r.System != mine.System || r.Missing != "" {
			continue
		}
		same := r.Column() == mine.Column()
		if !r.Finished() && (same || r.Work == report.Sleep && r.N < t.n && r.LeastSeconds == 0) {
			return false
		}
		if same {
			made++
		}
	}
	return made <= round
}

// fit sets the job count, unless it is fixed, so that the run lasts about the given seconds at the
// target's last measured throughput. The upper limits keep the time to fill the queue short.
func (t *trial) fit(runs []report.Run, seconds int) {
	if t.n > 0 {
		return
	}
	estimatedRate := t.target.estimatedRate
	for _, r := range runs {
		if r.Work == t.work.name && r.System == t.target.Name && r.Finished() {
			estimatedRate = int(r.TasksPerS)
		}
	}
	t.n = min(max(seconds*estimatedRate, 2000), 100_000, 200_000_000/t.work.bytes)
}

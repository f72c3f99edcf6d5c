package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/bench/internal/report"
)

// work is what the contenders are given to do.
type work struct {
	name      string
	bytes     int   // of the text in a task's arguments
	sizes     []int // 0: fitted to each contender
	processes []int // 0: as suits each contender
}

func works() []work {
	return []work{
		{report.Empty, 16, []int{0}, []int{0}},
		{report.Start, 16, []int{110}, []int{0}},
		{report.Sleep, 16, []int{100, 1000, 5000, 10_000, 100_000}, []int{0}},
		{report.Small, 1000, []int{0}, []int{0}},
		{report.Large, 100_000, []int{0}, []int{0}},
		{report.Processes, 16, []int{5000}, []int{1, 2, 3, 4, 5, 6}},
	}
}

func (w work) sleeps() bool { return w.name == report.Sleep || w.name == report.Processes }

// trial is a run that is to be made.
type trial struct {
	work      work
	contender *contender
	n         int
	fixed     int // processes; 0: as suits the contender
	bound     time.Duration
}

func (t *trial) String() string {
	return fmt.Sprintf("%s: %s, %d tasks, processes: %d", t.work.name, t.contender.Name, t.n, t.processes())
}

// record is what is known of the run before it is made.
func (t *trial) record() report.Run {
	return report.Run{Work: t.work.name, System: t.contender.Name, N: t.n, Processes: t.processes()}
}

// least is how long the sleeping alone takes in the slots that the contender has.
func (t *trial) least() time.Duration {
	if !t.work.sleeps() {
		return 0
	}
	return idealLatency(t.n, t.processes()*t.concurrency(0))
}

// light says that the trial leaves most of the machine idle once it has begun.
func (t *trial) light() bool {
	return t.work.name == report.Sleep && t.n <= 1000 || t.work.name == report.Processes && t.n <= 5000
}

// heats are the trials of a round. Those of one heat run side by side, the longest first. Every
// other round has the contenders in reverse, since the first finds another broker than the last.
func heats(w work, cs []*contender, round int, bound time.Duration) [][]*trial {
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

// due says whether the trial is still to be made in a round, after these runs.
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

// fit chooses as many tasks as the contender does in some seconds, by its last run. The limits
// keep the filling of the queue short.
func (t *trial) fit(runs []report.Run, seconds int) {
	if t.n > 0 {
		return
	}
	pace := t.contender.pace
	for _, r := range runs {
		if r.Work == t.work.name && r.System == t.contender.Name && r.Finished() {
			pace = int(r.TasksPerS)
		}
	}
	t.n = min(max(seconds*pace, 2000), 100_000, 200_000_000/t.work.bytes)
}

package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/bench/internal/report"
)

// workload describes the jobs that the targets are given.
type workload struct {
	name  string
	bytes int   // size of the text in a job's arguments
	sizes []int // job counts to measure; 0 means chosen from the target's speed
}

func workloads() []workload {
	return []workload{
		{report.Empty, 16, []int{0}},
		{report.Send, 16, []int{0}},
		{report.Features, 16, []int{0}},
		{report.Large, 100_000, []int{0}},
		{report.Nested, 100_000, []int{1000}},
		{report.Oneshot, 16, []int{1500}},
		{report.Steps, 16, []int{0}},
		{report.Sleep, 16, []int{10_000, manySleepers}},
		{report.Live, 16, []int{0}},
		{report.LiveSingle, 16, []int{0}},
		{report.IO, 2000, []int{0}},
		{report.IODefault, 2000, []int{0}},
		{report.Distant, 2000, []int{0}},
		{report.BusyCore, 2000, []int{0}},
		{report.Latency, 16, []int{1500}},
		{report.OneSend, 16, []int{1000}},
		{report.Wait, 16, []int{500}},
		{report.Call, 16, []int{500}},
		{report.SendOptions, 16, []int{1000}},
		{report.BatchOptions, 16, []int{10_000}},
		{report.Disk, 16, []int{60}},
		{report.Idle, 16, []int{10}},
		{report.StepLatency, 16, []int{100}},
	}
}

func (w workload) sleeps() bool { return w.name == report.Sleep }

func (w workload) waitsForIO() bool {
	return slices.Contains([]string{report.IO, report.IODefault, report.Distant, report.BusyCore}, w.name)
}

// live reports whether the jobs are sent at full speed while they run.
func (w workload) live() bool { return w.name == report.Live || w.name == report.LiveSingle }

func (w workload) measuresServerMemory() bool { return w.name == report.Latency || w.waitsForIO() }

// warmsUp reports whether the workers first run a tenth of the jobs, and get the others while they run.
func (w workload) warmsUp() bool {
	return w.live() || w.name == report.Idle || w.timed() || w.rate() > 0
}

// timed reports whether the workload measures how long an operation of the client library takes.
func (w workload) timed() bool {
	return slices.Contains([]string{report.OneSend, report.Wait, report.Call, report.SendOptions, report.BatchOptions}, w.name)
}

// rate returns the jobs per second that every target is sent, or 0 if the workload has no fixed rate.
// With steps it is so low that one job runs at a time.
func (w workload) rate() float64 {
	return map[string]float64{report.Latency: 500, report.StepLatency: 20, report.Disk: 10}[w.name]
}

// trial is a planned run of one workload on one target.
type trial struct {
	work   workload
	target *target
	n      int
	round  int           // counted from 0
	idle   time.Duration // how long the Idle workload counts
	bound  time.Duration
}

func (t *trial) String() string {
	return fmt.Sprintf("round %d, %s: %s, %d tasks", t.round+1, t.work.name, t.target.Name, t.n)
}

// record returns a Run with the fields that are known before the trial starts.
func (t *trial) record() report.Run {
	return report.Run{
		Work: t.work.name, System: t.target.Name, N: t.n, IntendedPerS: t.work.rate(),
		Processes: t.processes(), Concurrency: t.processes() * t.concurrency(t.target.shortSlots),
	}
}

// least returns a lower bound on the trial's duration: the time that its tasks must sleep at the
// target's concurrency.
func (t *trial) least() time.Duration {
	if !t.work.sleeps() {
		return 0
	}
	var longest, sum float64
	for _, s := range sleepSeconds(t.n) {
		longest = max(longest, s)
		sum = sum + s
	}
	return time.Duration(max(longest, sum/float64(t.processes()*t.concurrency(0))) * float64(time.Second))
}

// manySleepers is the larger default size of the Sleep workload. On a slow machine most targets need
// minutes for it, so by default only those with the field manySleepers run it.
const manySleepers = 100_000

// The stages of a comparison, most important first. Each has all its rounds before the next begins.
const (
	stageMain = iota
	stageManySleepers
	stageOther
	stageSleep
)

// mainTargets returns, for each workload, the targets that compare measures by default. Five rounds of
// them should take at most 30 minutes on two cores.
func mainTargets() map[string][]string {
	python := []string{"magne-python-run", "huey"}
	river := []string{"magne-go-sqlite", "magne-go-postgres", "magne-postgres", "river"}
	return map[string][]string{
		report.IO:           append(readmeSystems(), "io-huey-fsync", "io-celery-prefork"),
		report.IODefault:    readmeSystems(),
		report.Distant:      distantSystems(),
		report.Live:         slices.Concat(python, river),
		report.LiveSingle:   river,
		report.Latency:      python,
		report.OneSend:      python,
		report.BatchOptions: {"no-option", "idle-limit"},
	}
}

func (t *trial) stage() int {
	switch {
	case t.work.sleeps() && t.n >= manySleepers:
		return stageManySleepers
	case t.work.sleeps():
		return stageSleep
	case slices.Contains(mainTargets()[t.work.name], t.target.Name):
		return stageMain
	}
	return stageOther
}

// planned reports whether the trial is part of the comparison.
func (c *comparison) planned(t *trial) bool {
	switch {
	case !slices.Contains(t.target.works, t.work.name):
		return false
	case t.stage() == stageManySleepers && !t.target.manySleepers && !c.sized:
		return false
	case t.stage() == stageMain:
		return t.round < c.runs
	}
	return t.round < c.otherRuns
}

// plan returns all trials in the order in which they run. Every other round reverses the targets,
// because the broker's state changes during a round and would favour one position.
func (c *comparison) plan() (all []*trial) {
	targets := slices.Clone(c.targets)
	for round := range max(c.runs, c.otherRuns) {
		for _, w := range c.workloads {
			for _, n := range w.sizes {
				for _, target := range targets {
					all = append(all, &trial{work: w, target: target, n: n, round: round, bound: c.bound, idle: c.idle})
				}
			}
		}
		slices.Reverse(targets)
	}
	all = slices.DeleteFunc(all, func(t *trial) bool { return !c.planned(t) })
	slices.SortStableFunc(all, func(a, b *trial) int { return a.stage() - b.stage() })
	return all
}

// due reports whether the trial still has to run, given the earlier runs. A trial that did not finish
// is not repeated, and a Sleep trial is skipped if a smaller one timed out.
func (t *trial) due(runs []report.Run) bool {
	mine := t.record()
	made := 0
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
	return made <= t.round
}

// ioJobsPerSlot makes a run of IO or IODefault last 2.75 s if no slot is ever idle.
const ioJobsPerSlot = 100

// fit sets the job count, unless that is fixed, so that the run lasts about 2 s at the target's median
// rate, or 3 s for Live. With a full queue, Node.js gets 4 s, because its compiler needs longer
// to warm up, and so does a target with a database, whose tables start empty. The upper limits keep the
// time to fill the queue short.
func (t *trial) fit(runs []report.Run) {
	if t.n == 0 && t.work.waitsForIO() {
		t.n = ioJobsPerSlot * t.record().Concurrency
		if t.work.name == report.IODefault {
			t.n = min(t.n, 3000) // River's default intervals leave most of its slots idle
		}
		return
	}
	least := 2000
	if t.work.name == report.Steps {
		least = 1000
	}
	seconds := 2
	if slices.Contains(t.target.modules, "node") || t.target.store.ids || t.target.store.server == serverPostgres {
		seconds = 4
	}
	if t.work.live() {
		seconds = 3
	}
	rate := int(medianRate(runs, t.work.name, t.target.Name))
	if rate == 0 {
		rate = t.target.estimatedRate / 2 // the machine may be slow
		if t.work.name == report.LiveSingle {
			rate /= 3
		}
	}
	n := min(seconds*rate, 100_000, 200_000_000/t.work.bytes)
	if t.work.name == report.Send && n > 10_000 {
		n = (n + 5000) / 10_000 * 10_000 // so that the warm-up ends with a whole batch of 1,000
	}
	if t.n == 0 {
		t.n = max(n, least)
	}
}

// medianRate returns the median throughput of a target's finished runs, or 0 if there are none.
func medianRate(runs []report.Run, work, system string) float64 {
	runs = slices.DeleteFunc(slices.Clone(runs), func(r report.Run) bool { return r.Work != work || r.System != system || !r.Finished() })
	if len(runs) == 0 {
		return 0
	}
	return median(runs, func(r report.Run) float64 { return r.TasksPerS })
}

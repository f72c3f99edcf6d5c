package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"runtime"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/magne-actors/magne-actors/bench/internal/report"
)

// appsArg is the part of compare that has applications of other frameworks do empty tasks,
// with ratios, and without a file.
const appsArg = "apps"

// appsSeconds is long enough that the start of the last of many processes is over in the first
// tenth of a run, which does not count.
const appsSeconds = 5

// appsRow is one worker's medians.
type appsRow struct {
	System    string  `json:"system"`
	Scenario  string  `json:"scenario"`
	Framework string  `json:"framework"`
	N         int     `json:"n"` // of the last run
	Workers   int     `json:"workers"`
	TasksPerS float64 `json:"tasks_per_s"`
	ClientCPU float64 `json:"client_cpu_us_per_task"`
	PSSMiB    float64 `json:"pss_mib"` // of all processes of the worker

	// The rate of magne-actors over this one, its CPU and its memory likewise.
	Times       float64 `json:"tasks_ratio"`
	CPUTimes    float64 `json:"client_cpu_ratio"`
	MemoryTimes float64 `json:"pss_ratio"`

	Broker string       `json:"broker"`
	Go     string       `json:"go"`
	CPUs   int          `json:"cpus"`
	Runs   []report.Run `json:"runs"`
}

// runApps is run for this scenario.
func runApps(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	empty := works()[0]
	c := &comparison{works: []work{empty}, bound: time.Hour, seconds: appsSeconds}
	c.contenders = slices.DeleteFunc(contenders(), func(c *contender) bool { return c.slots == 0 })
	err := c.ownOptions.parse(appsArg, args, stderr, func(fs *flag.FlagSet) {
		fs.IntVar(&empty.sizes[0], "n", 0, "how many `tasks` (default: as many as each worker does in 5 s, at most 100000)")
		fs.IntVar(&empty.processes[0], "workers", 2, "`processes` that run them")
		fs.StringVar(&c.url, "url", "", urlUsage)
	}, func() error {
		if n := empty.sizes[0]; n != 0 && n < 10 || empty.processes[0] < 1 {
			return errors.New("-n must be at least 10, and -workers at least 1")
		}
		return nil
	})
	if err != nil {
		return refuse(err, stderr)
	}
	return show(&c.ownOptions, stdout, stderr, func(*progress) ([]appsRow, error) {
		if err := c.measure(ctx, stderr); err != nil {
			return nil, err
		}
		rows := append(appsPair(c.results, "celery", "celery-prefork"), appsPair(c.results, "dramatiq", "dramatiq-threads")...)
		if len(rows) == 0 {
			return nil, errors.New("there is no framework to compare with: `make bench-deps` installs Celery")
		}
		return rows, nil
	}, appsTable)
}

// appsPair is the rows of a framework's own worker and of ours; none if it is not installed.
func appsPair(runs []report.Run, framework, own string) []appsRow {
	pair := []appsRow{{System: framework}, {System: systemActors}}
	for k, name := range slices.Backward([]string{own, "magne-" + framework}) {
		w, ours := &pair[k], &pair[1]
		w.Runs = slices.DeleteFunc(slices.Clone(runs), func(r report.Run) bool { return r.System != name || !r.Finished() })
		if len(w.Runs) == 0 {
			return nil
		}
		w.Scenario, w.Framework, w.N, w.Workers = appsArg, framework, w.Runs[len(w.Runs)-1].N, w.Runs[0].Processes
		w.Broker, w.Go, w.CPUs = w.Runs[0].Broker, runtime.Version(), runtime.NumCPU()
		w.TasksPerS = median(w.Runs, func(r report.Run) float64 { return r.TasksPerS })
		w.ClientCPU = median(w.Runs, func(r report.Run) float64 { return r.CPUMicros })
		w.PSSMiB = median(w.Runs, func(r report.Run) float64 { return r.PSSMiB })
		w.Times, w.CPUTimes, w.MemoryTimes = ours.TasksPerS/w.TasksPerS, ours.ClientCPU/w.ClientCPU, ours.PSSMiB/w.PSSMiB
	}
	return pair
}

// appsTable writes rows for people.
func appsTable(w io.Writer, rows []appsRow) error {
	first := rows[0]
	fmt.Fprintf(w, "apps, empty tasks in %d processes, median of %d, %s, %s, %d CPUs; x is magne-actors over this worker\n",
		first.Workers, len(first.Runs), first.Broker, first.Go, first.CPUs)
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "application\tworker\ttasks\ttasks/s\tfrom\tto\tx\tclient us/task\tx\tPSS MiB\tx\t")
	for _, r := range rows {
		rates := make([]float64, len(r.Runs))
		for i, s := range r.Runs {
			rates[i] = s.TasksPerS
		}
		fmt.Fprintf(t, "%s\t%s\t%d\t%.0f\t%.0f\t%.0f\t%.2f\t%.0f\t%.2f\t%.0f\t%.2f\t\n", r.Framework, r.System, r.N,
			r.TasksPerS, slices.Min(rates), slices.Max(rates), r.Times, r.ClientCPU, r.CPUTimes, r.PSSMiB, r.MemoryTimes)
	}
	return t.Flush()
}

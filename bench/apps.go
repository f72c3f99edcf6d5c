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

// appsArg names the scenario that runs empty tasks of Celery and Dramatiq applications, on their own
// workers and on magne-actors. Unlike compare, it prints ratios and saves no results.
const appsArg = "apps"

// appsSeconds is the length of a run. It is long enough for all worker processes to start during the
// first tenth of the run, which is not measured.
const appsSeconds = 5

// appsRow holds the median results of one worker.
type appsRow struct {
	System    string  `json:"system"`
	Scenario  string  `json:"scenario"`
	Framework string  `json:"framework"`
	N         int     `json:"n"` // number of tasks in the last run
	Workers   int     `json:"workers"`
	TasksPerS float64 `json:"tasks_per_s"`
	ClientCPU float64 `json:"client_cpu_us_per_task"`
	PSSMiB    float64 `json:"pss_mib"` // memory of all the worker's processes

	// The throughput, CPU time and memory of magne-actors, each divided by this worker's.
	Times       float64 `json:"tasks_ratio"`
	CPUTimes    float64 `json:"client_cpu_ratio"`
	MemoryTimes float64 `json:"pss_ratio"`

	Broker string       `json:"broker"`
	Go     string       `json:"go"`
	CPUs   int          `json:"cpus"`
	Runs   []report.Run `json:"runs"`
}

// runApps runs the apps scenario and returns the exit status.
func runApps(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	empty := workloads()[0]
	c := &comparison{workloads: []workload{empty}, bound: time.Hour, seconds: appsSeconds}
	c.targets = slices.DeleteFunc(targets(), func(c *target) bool { return c.slots == 0 })
	err := c.commonOptions.parse(appsArg, args, stderr, func(fs *flag.FlagSet) {
		fs.IntVar(&empty.sizes[0], "n", 0, "how many `tasks` to run (default: enough for a 5 s run of each worker, at most 100000)")
		fs.IntVar(&empty.processes[0], "workers", 2, "number of worker `processes`")
		fs.StringVar(&c.url, "url", "", urlUsage)
	}, func() error {
		if n := empty.sizes[0]; n != 0 && n < 10 || empty.processes[0] < 1 {
			return errors.New("-n must be at least 10, and -workers at least 1")
		}
		return nil
	})
	if err != nil {
		return usageStatus(err, stderr)
	}
	return show(&c.commonOptions, stdout, stderr, func(*progress) ([]appsRow, error) {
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

// appsPair returns two rows: the framework's own worker, and magne-actors running the same
// application. It returns nil if the framework is not installed.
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

// appsTable prints the rows as a text table.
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

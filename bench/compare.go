package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/bench/internal/report"
)

const (
	compareArg = "compare"
	reportArg  = "report"

	// defaultResults is not the file of published results, so that a fresh checkout measures
	// everything instead of resuming from those.
	defaultResults = ".build/compare.jsonl"
)

// comparison holds the flags of the compare command and the results so far.
type comparison struct {
	commonOptions

	workloads   []workload
	targets     []*target
	bound, time time.Duration
	seconds     int // intended length of a run whose task count is chosen automatically; 0 means 2
	url         string
	file        string // results file; empty means that results are not saved

	results []report.Run
}

func (c *comparison) parse(args []string, w io.Writer) error {
	c.runs, c.workloads, c.targets = 5, workloads(), targets()
	var sizes []int
	return c.commonOptions.parse(compareArg, args, w, func(fs *flag.FlagSet) {
		choice(fs, "work", &c.workloads, func(w workload) string { return w.name })
		choice(fs, "only", &c.targets, func(c *target) string { return c.Name })
		fs.Func("n", "comma-separated `numbers` of tasks (default: depends on the workload)", func(list string) error {
			for word := range strings.SplitSeq(list, ",") {
				n, err := strconv.Atoi(word)
				if err != nil || n < 10 || n > 1_000_000 {
					return errors.New("want numbers from 10 to 1000000")
				}
				sizes = append(sizes, n)
			}
			return nil
		})
		fs.DurationVar(&c.bound, "bound", time.Minute, "time limit of one run; a run that exceeds it is not repeated")
		fs.DurationVar(&c.time, "time", 0, "do not start new runs after this much time (default: no limit)")
		fs.StringVar(&c.file, "results", defaultResults, "results `file` to append to; runs that it already contains are skipped")
		fs.StringVar(&c.url, "url", "", urlUsage)
	}, func() error {
		if c.bound <= 0 || c.time < 0 {
			return errors.New("-bound and -time must be positive")
		}
		slices.Sort(sizes)
		for i := 0; sizes != nil && i < len(c.workloads); i++ {
			c.workloads[i].sizes = slices.Compact(slices.Clone(sizes))
		}
		return nil
	})
}

// choice defines a flag that takes a comma-separated list of names and removes all other items.
func choice[T any](fs *flag.FlagSet, flagName string, items *[]T, name func(T) string) {
	var names []string
	for _, item := range *items {
		names = append(names, name(item))
	}
	fs.Func(flagName, "comma-separated `names` to include, out of: "+strings.Join(names, ", "), func(list string) error {
		chosen := strings.Split(list, ",")
		for _, word := range chosen {
			if !slices.Contains(names, word) {
				return fmt.Errorf("%q is not one of %s", word, strings.Join(names, ", "))
			}
		}
		*items = slices.DeleteFunc(*items, func(item T) bool { return !slices.Contains(chosen, name(item)) })
		return nil
	})
}

func runCompare(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	c := new(comparison)
	err := c.parse(args, stderr)
	if err != nil {
		return usageStatus(err, stderr)
	}
	if c.results, err = report.Read(c.file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return status(err, stderr)
	}
	err = c.measure(ctx, stderr)
	tables := func(w io.Writer, runs []report.Run) error {
		_, err := io.WriteString(w, reportOf(runs).Tables())
		return err
	}
	return status(errors.Join(err, print(c.results, c.output, tables, stdout, stderr)), stderr)
}

// measure performs the runs that are still missing from the results. It goes round by round, so that
// an interrupted comparison has some results for every target. A target that fails is skipped from
// then on.
func (c *comparison) measure(ctx context.Context, log io.Writer) (err error) {
	began := time.Now()
	v, err := newEnvironment(ctx, c.url, log)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, v.close()) }()
	for round := range c.runs {
		for _, w := range c.workloads {
			for _, group := range trialGroups(w, c.targets, round, c.bound) {
				if c.time > 0 && time.Since(began) > c.time {
					fmt.Fprintln(log, "reached the -time limit; run the same command again to resume")
					return err
				}
				err = errors.Join(err, c.measureGroup(ctx, v, group, round))
				if ctx.Err() != nil {
					return errors.Join(err, context.Cause(ctx))
				}
			}
		}
	}
	return err
}

// measureGroup runs the trials of a group that still need a result. A trial whose target is not
// installed, or that cannot finish within the time limit, is recorded without being run.
func (c *comparison) measureGroup(ctx context.Context, v *environment, group []*trial, round int) (errs error) {
	ended := func(t *trial, r report.Run, err error) {
		if ctx.Err() != nil {
			return // Ctrl-C also interrupted the target, so the result is invalid
		}
		if err == nil {
			fmt.Fprintf(v.log, "round %d of %d, %v: %v\n", round+1, c.runs, t, r)
			err = c.keep(r)
		}
		if err != nil {
			fmt.Fprintf(v.log, "%v: failed; skipping this target from now on\n", t)
			errs = errors.Join(errs, fmt.Errorf("%v: %w", t, err))
		}
		if err != nil || r.Missing != "" {
			c.targets = slices.DeleteFunc(c.targets, func(other *target) bool { return other == t.target })
		}
	}
	var ready []*trial
	for _, t := range group {
		if !slices.Contains(c.targets, t.target) || !t.due(c.results, round) {
			continue
		}
		t.fit(c.results, cmp.Or(c.seconds, 2))
		r := t.record()
		if r.Missing = v.missing(t.target); r.Missing != "" {
			ended(t, r, nil)
		} else if least := t.least(); least > t.bound {
			r.LeastSeconds = least.Seconds()
			ended(t, r, nil)
		} else {
			ready = append(ready, t)
		}
	}
	v.runGroup(ctx, ready, ended)
	return errs
}

func (c *comparison) keep(r report.Run) error {
	c.results = append(c.results, r)
	if c.file == "" {
		return nil
	}
	return report.Append(c.file, r)
}

func reportOf(runs []report.Run) *report.Report {
	r := &report.Report{Runs: runs}
	for _, c := range targets() {
		r.Targets = append(r.Targets, c.Target)
	}
	return r
}

// runReport generates tables and plots from a results file and writes them into the documentation.
func runReport(_ context.Context, args []string, _, stderr io.Writer) int {
	flags := flag.NewFlagSet("bench "+reportArg, flag.ContinueOnError)
	flags.SetOutput(stderr)
	file := flags.String("results", defaultResults, "results `file` written by compare")
	root := flags.String("root", ".", "`directory` with README.md and docs")
	if err := flags.Parse(args); err != nil {
		return usageStatus(err, stderr)
	}
	if flags.NArg() > 0 {
		return usageStatus(fmt.Errorf("unexpected argument %q", flags.Arg(0)), stderr)
	}
	runs, err := report.Read(*file)
	if err != nil {
		return status(err, stderr)
	}
	return status(reportOf(runs).Publish(*root), stderr)
}

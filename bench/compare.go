package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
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
	otherRuns   int  // rounds of the trials that are slow or matter less
	sized       bool // whether -n was given
	bound, time time.Duration
	idle        time.Duration
	url         string
	binary      string // absolute path of the magne-actors to measure; empty to build it
	file        string // results file; empty means that results are not saved

	results []report.Run
}

func (c *comparison) parse(args []string, w io.Writer) error {
	c.runs = report.LeastRuns
	c.workloads = workloads()
	c.targets = targets()
	var sizes []int
	var flags *flag.FlagSet
	return c.commonOptions.parse(compareArg, args, w, func(fs *flag.FlagSet) {
		flags = fs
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
		fs.IntVar(&c.otherRuns, "other-runs", 0, "how often to measure the secondary rows, to which -runs does not apply (default: 1 with -work or -only, otherwise 0)")
		fs.DurationVar(&c.idle, "idle", time.Minute, "how long the workload idle counts wake-ups")
		fs.DurationVar(&c.bound, "bound", 90*time.Second, "time limit of one run; a run that exceeds it is not repeated")
		fs.DurationVar(&c.time, "time", 0, "do not start new runs after this much time (default: no limit)")
		fs.StringVar(&c.file, "results", defaultResults, "results `file` to append to; runs that it already contains are skipped")
		fs.StringVar(&c.url, "url", "", urlUsage)
		fs.Func("binary", "the `path` of the magne-actors to measure; Go workers are still built from this checkout", func(path string) (err error) {
			c.binary, err = filepath.Abs(path)
			return err
		})
	}, func() error {
		if c.bound <= 0 || c.idle <= 0 || c.time < 0 || c.otherRuns < 0 {
			return errors.New("-bound and -idle must be positive, and -time and -other-runs must not be negative")
		}
		subset := given(flags, "work") || given(flags, "only")
		if subset && !given(flags, "other-runs") {
			c.otherRuns = 1
		}
		c.sized = sizes != nil
		slices.Sort(sizes)
		for i := 0; sizes != nil && i < len(c.workloads); i++ {
			c.workloads[i].sizes = slices.Compact(slices.Clone(sizes))
		}
		return nil
	})
}

// given reports whether the command line has the flag.
func given(flags *flag.FlagSet, name string) (found bool) {
	flags.Visit(func(f *flag.Flag) { found = found || f.Name == name })
	return found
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

// measure performs the runs that are still missing from the results. A target that is not installed
// is skipped from then on, and so is a workload on a target on which it has failed.
func (c *comparison) measure(ctx context.Context, log io.Writer) (errs error) {
	began := time.Now()
	v, err := newEnvironment(ctx, c.url, log)
	if err != nil {
		return err
	}
	defer func() { errs = errors.Join(errs, v.close()) }()
	if c.binary != "" {
		v.programs["magne-actors"] = c.binary
		v.build += " with " + filepath.Base(c.binary)
	}
	skipped := map[[2]string]bool{} // by target and workload; "" stands for all workloads
	for _, t := range c.plan() {
		name := t.target.Name
		if skipped[[2]string{name, ""}] || skipped[[2]string{name, t.work.name}] || !t.due(c.results) {
			continue
		}
		if c.time > 0 && time.Since(began) > c.time {
			fmt.Fprintln(log, "reached the -time limit; run the same command again to resume")
			break
		}
		r, err := c.measureTrial(ctx, v, t)
		if ctx.Err() != nil { // Ctrl-C also interrupted the target, so the result is invalid
			return errors.Join(errs, context.Cause(ctx))
		}
		if err == nil {
			fmt.Fprintf(log, "%v, %v: %v\n", time.Since(began).Round(time.Second), t, r)
			err = c.keep(r)
		}
		if err != nil {
			fmt.Fprintf(log, "%v: failed, and is not repeated: %v\n", t, err)
			errs = errors.Join(errs, fmt.Errorf("%v: %w", t, err))
		}
		skipped[[2]string{name, ""}] = r.Missing != ""
		skipped[[2]string{name, t.work.name}] = err != nil
	}
	return errs
}

// measureTrial returns the result of a trial. It does not run a trial whose target is not installed,
// or that cannot finish within the time limit.
func (c *comparison) measureTrial(ctx context.Context, v *environment, t *trial) (report.Run, error) {
	r := t.record()
	if r.Missing = v.missing(ctx, t.target); r.Missing != "" {
		return r, nil
	}
	if least := t.least(); least > t.bound {
		r.LeastSeconds = least.Seconds()
		return r, nil
	}
	t.fit(c.results)
	return v.runTrial(ctx, t)
}

func (c *comparison) keep(r report.Run) error {
	c.results = append(c.results, r)
	if c.file == "" {
		return nil
	}
	return report.Append(c.file, r)
}

func reportOf(runs []report.Run) *report.Report {
	r := &report.Report{Runs: runs, Ratios: ratios(), Headline: readmeSystems()}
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

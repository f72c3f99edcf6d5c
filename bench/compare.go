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

	// The published runs are another file: a newcomer's are not to go on from those.
	defaultResults = ".build/compare.jsonl"
)

// comparison is the command line of compare, and the runs so far.
type comparison struct {
	ownOptions

	works       []work
	contenders  []*contender
	bound, time time.Duration
	seconds     int // of a run whose size is fitted; 0: two
	url         string
	file        string // of the results; "": they are not kept

	results []report.Run
}

func (c *comparison) parse(args []string, w io.Writer) error {
	c.runs, c.works, c.contenders = 5, works(), contenders()
	var sizes []int
	return c.ownOptions.parse(compareArg, args, w, func(fs *flag.FlagSet) {
		choice(fs, "work", &c.works, func(w work) string { return w.name })
		choice(fs, "only", &c.contenders, func(c *contender) string { return c.Name })
		fs.Func("n", "`numbers` of tasks, with commas (default: those of each work)", func(list string) error {
			for word := range strings.SplitSeq(list, ",") {
				n, err := strconv.Atoi(word)
				if err != nil || n < 10 || n > 1_000_000 {
					return errors.New("want numbers from 10 to 1000000")
				}
				sizes = append(sizes, n)
			}
			return nil
		})
		fs.DurationVar(&c.bound, "bound", time.Minute, "after this long a run is given up, and not made again")
		fs.DurationVar(&c.time, "time", 0, "begin no run after this long (default: no limit)")
		fs.StringVar(&c.file, "results", defaultResults, "`file` that each run is added to; what it has is not measured again")
		fs.StringVar(&c.url, "url", "", urlUsage)
	}, func() error {
		if c.bound <= 0 || c.time < 0 {
			return errors.New("-bound and -time must be positive")
		}
		slices.Sort(sizes)
		for i := 0; sizes != nil && i < len(c.works); i++ {
			c.works[i].sizes = slices.Compact(slices.Clone(sizes))
		}
		return nil
	})
}

// choice defines a flag that keeps those of the items that it names.
func choice[T any](fs *flag.FlagSet, flagName string, items *[]T, name func(T) string) {
	var names []string
	for _, item := range *items {
		names = append(names, name(item))
	}
	fs.Func(flagName, "some of these `names`, with commas: "+strings.Join(names, ", "), func(list string) error {
		chosen := strings.Split(list, ",")
		for _, word := range chosen {
			if !slices.Contains(names, word) {
				return fmt.Errorf("%q is none of %s", word, strings.Join(names, ", "))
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
		return refuse(err, stderr)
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

// measure makes the runs that are due, round by round, so that what is cut short has some of
// everything. A contender that fails is left out from then on.
func (c *comparison) measure(ctx context.Context, log io.Writer) (err error) {
	began := time.Now()
	v, err := newVenue(ctx, c.url, log)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, v.close()) }()
	for round := range c.runs {
		for _, w := range c.works {
			for _, heat := range heats(w, c.contenders, round, c.bound) {
				if c.time > 0 && time.Since(began) > c.time {
					fmt.Fprintln(log, "the time is up; the same command goes on from here")
					return err
				}
				err = errors.Join(err, c.heat(ctx, v, heat, round))
				if ctx.Err() != nil {
					return errors.Join(err, context.Cause(ctx))
				}
			}
		}
	}
	return err
}

// heat makes those of the trials that are due and can be made.
func (c *comparison) heat(ctx context.Context, v *venue, heat []*trial, round int) (errs error) {
	ended := func(t *trial, r report.Run, err error) {
		if ctx.Err() != nil {
			return // Ctrl-C has reached the contender too
		}
		if err == nil {
			fmt.Fprintf(v.log, "round %d of %d, %v: %v\n", round+1, c.runs, t, r)
			err = c.keep(r)
		}
		if err != nil {
			fmt.Fprintf(v.log, "%v: failed, and is left out\n", t)
			errs = errors.Join(errs, fmt.Errorf("%v: %w", t, err))
		}
		if err != nil || r.Missing != "" {
			c.contenders = slices.DeleteFunc(c.contenders, func(other *contender) bool { return other == t.contender })
		}
	}
	var ready []*trial
	for _, t := range heat {
		if !slices.Contains(c.contenders, t.contender) || !t.due(c.results, round) {
			continue
		}
		t.fit(c.results, cmp.Or(c.seconds, 2))
		r := t.record()
		if r.Missing = v.missing(t.contender); r.Missing != "" {
			ended(t, r, nil)
		} else if least := t.least(); least > t.bound {
			r.LeastSeconds = least.Seconds()
			ended(t, r, nil)
		} else {
			ready = append(ready, t)
		}
	}
	v.race(ctx, ready, ended)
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
	for _, c := range contenders() {
		r.Contenders = append(r.Contenders, c.Contender)
	}
	return r
}

// runReport writes the tables and plots of a file of results into the documents.
func runReport(_ context.Context, args []string, _, stderr io.Writer) int {
	flags := flag.NewFlagSet("bench "+reportArg, flag.ContinueOnError)
	flags.SetOutput(stderr)
	file := flags.String("results", defaultResults, "`file` that compare has written")
	root := flags.String("root", ".", "`directory` with README.md and docs")
	if err := flags.Parse(args); err != nil {
		return refuse(err, stderr)
	}
	if flags.NArg() > 0 {
		return refuse(fmt.Errorf("unexpected argument %q", flags.Arg(0)), stderr)
	}
	runs, err := report.Read(*file)
	if err != nil {
		return status(err, stderr)
	}
	return status(reportOf(runs).Publish(*root), stderr)
}

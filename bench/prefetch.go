package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/config"
)

// prefetchArg names the scenario that compares the fixed prefetch of declare: existing with the adaptive one.
const prefetchArg = "prefetch"

type prefetchOptions struct {
	commonOptions

	only    string
	measure time.Duration
	url     string
}

// prefetchCase is a pool of events with its workload.
type prefetchCase struct {
	name              string
	pool              string // keys of magne.yaml
	shortest, longest time.Duration
	rate              int // more events than the pool finishes in a second
	distant           bool
	fixed             string // further keys of the pool with declare: existing
}

func prefetchCases(sdk string) (all []prefetchCase) {
	python := func(workers, concurrency int) string {
		return fmt.Sprintf(`mode: process, workers: %d, process: {command: [python3, -c, %q], env: {PYTHONPATH: %q, PYTHONDONTWRITEBYTECODE: "1", CONCURRENCY: "%d"}}`,
			workers, workerPy, sdk, concurrency)
	}
	const ms = time.Millisecond
	for _, w := range []struct {
		name, pool       string
		slots, emptyRate int
	}{
		{"Python, 4 at a time", python(1, 4), 4, 10_000},
		{"Python, 16 at a time", python(2, 8), 16, 10_000},
		{"Go, 100 at a time", "workers: 1, slots: 100, tasks: {sleep: {builtin: sleep}}", 100, 25_000},
	} {
		all = append(all,
			prefetchCase{w.name + ", 5 to 50 ms", w.pool, 5 * ms, 50 * ms, 40 * w.slots, true, ""},
			prefetchCase{w.name + ", 5 ms", w.pool, 5 * ms, 5 * ms, 200 * w.slots, true, ""},
			prefetchCase{w.name + ", empty", w.pool, 0, 0, w.emptyRate, true, ""},
			prefetchCase{w.name + ", empty, high 1000", w.pool, 0, 0, w.emptyRate, true, ", watermarks: {high: 1000}"},
			prefetchCase{w.name + ", empty, local broker", w.pool, 0, 0, w.emptyRate, false, ""},
		)
	}
	return all
}

// prefetchRow has the medians of one case. Ratio is the median of the ratios of the runs.
type prefetchRow struct {
	Scenario string  `json:"scenario"`
	Case     string  `json:"case"`
	Adaptive float64 `json:"adaptive_per_s"`
	Fixed    float64 `json:"fixed_per_s"`
	Ratio    float64 `json:"fixed_to_adaptive"`
}

func runPrefetch(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	o := new(prefetchOptions)
	err := o.parse(prefetchArg, args, stderr, func(fs *flag.FlagSet) {
		fs.StringVar(&o.only, "only", "", "measure only the cases whose name contains this `text`")
		fs.DurationVar(&o.measure, "for", 2*time.Second, "how long to count in each run, after a warm-up of half that time")
		fs.StringVar(&o.url, "url", "", urlUsage)
	}, func() error {
		if o.measure <= 0 {
			return errors.New("-for must be positive")
		}
		return nil
	})
	if err != nil {
		return usageStatus(err, stderr)
	}
	return show(&o.commonOptions, stdout, stderr, func(p *progress) ([]prefetchRow, error) { return o.measureAll(ctx, p) }, prefetchTable)
}

func (o *prefetchOptions) measureAll(ctx context.Context, p *progress) (rows []prefetchRow, err error) {
	sdk, err := findSDK()
	if err != nil {
		return nil, err
	}
	f, err := newFixture(ctx, o.url)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.close()) }()
	for _, c := range prefetchCases(sdk) {
		if !strings.Contains(c.name, o.only) {
			continue
		}
		runs := make([]prefetchRow, o.runs)
		for i := range runs {
			p.startPhase("%s: %s, run %d of %d", prefetchArg, c.name, i+1, o.runs)
			if runs[i].Adaptive, err = o.rate(ctx, f, &c, "create"); err != nil {
				return nil, err
			}
			if runs[i].Fixed, err = o.rate(ctx, f, &c, "existing"+c.fixed); err != nil {
				return nil, err
			}
		}
		rows = append(rows, prefetchRow{
			Scenario: prefetchArg, Case: c.name,
			Adaptive: median(runs, func(r prefetchRow) float64 { return r.Adaptive }),
			Fixed:    median(runs, func(r prefetchRow) float64 { return r.Fixed }),
			Ratio:    median(runs, func(r prefetchRow) float64 { return r.Fixed / r.Adaptive }),
		})
	}
	return rows, nil
}

// rate fills a new quorum queue, and returns how many of its events the pool finishes in a second.
func (o *prefetchOptions) rate(ctx context.Context, f *fixture, c *prefetchCase, declare string) (_ float64, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	q := amqp.QuorumQueue(fmt.Sprintf("bench.%d.%d", os.Getpid(), time.Now().UnixNano()))
	if err := f.declare(q); err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.removeQueue(q)) }()
	events := int(2 * o.measure.Seconds() * float64(c.rate))
	if err := errors.Join(c.fill(ctx, f.url, q, events), f.waitIdle(ctx)); err != nil {
		return 0, err
	}
	env := append(os.Environ(), "BENCH_URL="+f.url)
	if c.distant {
		distant, err := distantVariables(ctx, env[len(env)-1:])
		if err != nil {
			return 0, err
		}
		env[len(env)-1] = distant[0]
	}
	text := fmt.Sprintf("version: 1\nbroker: {url: \"${BENCH_URL}\"}\npools:\n  work: {queue: %s, events: sleep, %s, declare: %s}\n", q.Name, c.pool, declare)
	system, err := systemOf(text, env)
	if err != nil {
		return 0, err
	}
	running, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	// Goroutines: runs the system until stop is called.
	go func() { ended <- system.Run(running) }()
	rate, err := o.count(ctx, system, int64(events))
	stop()
	return rate, errors.Join(err, <-ended)
}

func systemOf(configuration string, env []string) (*actors.System, error) {
	file, err := config.Parse(strings.NewReader(configuration), prefetchArg, env)
	if err != nil {
		return nil, err
	}
	options, err := file.Options(slog.New(slog.DiscardHandler), nil)
	if err != nil {
		return nil, err
	}
	return actors.New(options)
}

func (c *prefetchCase) fill(ctx context.Context, url string, q broker.Queue, events int) error {
	p, err := newPublisher(ctx, url, q, nil)
	if err != nil {
		return err
	}
	random := rand.New(rand.NewPCG(1, 1)) // every run gets the same events
	for i := 0; i < events && err == nil; i++ {
		d := c.shortest + time.Duration(random.Int64N(int64(c.longest-c.shortest)+1))
		err = p.send(ctx, &broker.Publication{RoutingKey: q.Name, Body: fmt.Appendf(nil, `{"seconds":%f}`, d.Seconds())})
	}
	return errors.Join(err, p.flush(ctx), p.close(ctx))
}

// count returns the pool's rate after the warm-up. Both phases end early if the queue would become empty.
func (o *prefetchOptions) count(ctx context.Context, system *actors.System, events int64) (float64, error) {
	await := func(finished int64, limit time.Duration) (n int64, err error) {
		for end := time.Now().Add(limit); err == nil && n < finished && time.Now().Before(end); {
			err = pause(ctx, 5*time.Millisecond)
			n = system.Stats()[0].Acked
		}
		return n, err
	}
	if n, err := await(1, bootLimit); n == 0 {
		return 0, errors.Join(fmt.Errorf("no event has finished after %v", bootLimit), err)
	}
	before, _ := await(events/3, o.measure/2) // the next call reports a cancellation
	began := time.Now()
	after, err := await(events*9/10, o.measure)
	return float64(after-before) / time.Since(began).Seconds(), err
}

func prefetchTable(w io.Writer, rows []prefetchRow) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "case\tadaptive, events/s\tfixed, events/s\tratio")
	for _, r := range rows {
		fmt.Fprintf(t, "%s\t%.0f\t%.0f\t%.2f\n", r.Case, r.Adaptive, r.Fixed, r.Ratio)
	}
	return t.Flush()
}

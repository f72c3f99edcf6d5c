package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
)

// batchesArg names the scenario that compares jobs that share a call with jobs that make their own.
const batchesArg = "batches"

// batchWay is a way in which apps/app_batches.py does some work. Each has its own pool, with one worker.
type batchWay struct {
	pool, work, label string
	n                 int // jobs in a round
}

// batchWays returns all ways. The first of each work is the one that the others are compared with.
func batchWays() []batchWay {
	return []batchWay{
		{"embed_single", "model", "one job at a time", 150},
		{"embed_batched", "model", "`batched(64)`, concurrency 128", 2000},
		{"insert_single", "inserts", "one job at a time", 1000},
		{"insert_pooled", "inserts", "single inserts on 16 connections", 3000},
		{"insert_batched", "inserts", "`batched(500)`, concurrency 1,000", 10000},
	}
}

type batchesOptions struct {
	commonOptions

	against string // the root directory of another checkout, or ""
	works   []string
	scale   float64
}

// batchesRow has the medians of a way's rounds.
type batchesRow struct {
	Work        string    `json:"work"`
	Way         string    `json:"way"`
	JobsPerS    float64   `json:"jobs_per_s"`
	WorkerCPU   float64   `json:"worker_cpu_us_per_job"`
	InstanceCPU float64   `json:"instance_cpu_us_per_job"`
	Ratios      []float64 `json:"ratios"` // to the rate of the work's first row in each round, in ascending order
}

// batchTrial is a way on an instance, with its rounds.
type batchTrial struct {
	batchWay

	instance *batchInstance
	rounds   []batchRound
}

func runBatches(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	o := &batchesOptions{commonOptions: commonOptions{runs: 5}, works: []string{"model", "inserts"}}
	err := o.parse(batchesArg, args, stderr, func(fs *flag.FlagSet) {
		fs.Func("against", "the `directory` of another checkout, which runs the model for one job at a time", func(dir string) (err error) {
			o.against, err = filepath.Abs(dir)
			return err
		})
		choice(fs, "only", &o.works, func(name string) string { return name })
		fs.Float64Var(&o.scale, "scale", 1, "multiplies the number of jobs in a round")
	}, func() error {
		if o.scale <= 0 {
			return errors.New("want a -scale above 0")
		}
		return nil
	})
	if err != nil {
		return usageStatus(err, stderr)
	}
	return show(&o.commonOptions, stdout, stderr, func(p *progress) ([]batchesRow, error) { return measureBatches(ctx, o, p) }, batchesTable)
}

func measureBatches(ctx context.Context, o *batchesOptions, p *progress) (rows []batchesRow, err error) {
	v, err := newEnvironment(ctx, "", io.Discard)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, v.close()) }()
	v.modules = map[string]string{}
	v.findPython(ctx)
	var trials []*batchTrial
	for _, in := range o.instances(v.root) {
		p.startPhase("%s: building and starting the instance of %s", batchesArg, in.root)
		defer in.close()
		if err := in.start(ctx, v); err != nil {
			return nil, errors.Join(err, in.programs.check())
		}
		for _, way := range in.ways {
			trials = append(trials, &batchTrial{batchWay: way, instance: in})
		}
	}
	for round := range o.runs + 1 { // the first is a warm-up
		p.startPhase("%s: round %d of %d", batchesArg, round, o.runs)
		for turn := range trials {
			t := trials[(round+turn)%len(trials)]
			r, err := t.instance.measure(ctx, t.pool, max(int(o.scale*float64(t.n)), 1))
			if err != nil {
				return nil, err
			}
			if round > 0 {
				t.rounds = append(t.rounds, r)
			}
		}
	}
	return compareBatches(trials), nil
}

// instances returns that of the other checkout, if there is one, and then that of this one.
func (o *batchesOptions) instances(root string) []*batchInstance {
	ways := slices.DeleteFunc(batchWays(), func(w batchWay) bool { return !slices.Contains(o.works, w.work) })
	ours := &batchInstance{root: root, ways: ways}
	if o.against == "" || ways[0].work != "model" {
		return []*batchInstance{ours}
	}
	single := ways[0]
	single.label += ", in " + filepath.Base(o.against)
	return []*batchInstance{{root: o.against, ways: []batchWay{single}}, ours}
}

func compareBatches(trials []*batchTrial) (rows []batchesRow) {
	for _, t := range trials {
		first := trials[slices.IndexFunc(trials, func(other *batchTrial) bool { return other.work == t.work })]
		row := batchesRow{
			Work: t.work, Way: t.label,
			JobsPerS:    median(t.rounds, func(r batchRound) float64 { return r.jobsPerS }),
			WorkerCPU:   median(t.rounds, func(r batchRound) float64 { return r.workerCPU }),
			InstanceCPU: median(t.rounds, func(r batchRound) float64 { return r.instanceCPU }),
		}
		for i, r := range t.rounds {
			row.Ratios = append(row.Ratios, r.jobsPerS/first.rounds[i].jobsPerS)
		}
		slices.Sort(row.Ratios)
		rows = append(rows, row)
	}
	return rows
}

func batchesTable(w io.Writer, rows []batchesRow) error {
	var text strings.Builder
	text.WriteString("| work | way | jobs/s | median ratio | range of the ratios | worker's µs/job | instance's µs/job |\n|---|---|--:|--:|--:|--:|--:|\n")
	for _, r := range rows {
		n := len(r.Ratios)
		fmt.Fprintf(&text, "| %s | %s | %.0f | %.1f | %.1f–%.1f | %.0f | %.0f |\n",
			r.Work, r.Way, r.JobsPerS, median(r.Ratios, func(ratio float64) float64 { return ratio }), r.Ratios[0], r.Ratios[n-1], r.WorkerCPU, r.InstanceCPU)
	}
	_, err := io.WriteString(w, text.String())
	return err
}

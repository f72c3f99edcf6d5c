package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/bench/internal/tally"
)

// compared reports whether the program is compared with River ("store") or asynq ("no-store"). It then
// has their arguments, and sends its jobs in the same way as they do.
func (p *program) compared() bool { return p.feature == "store" || p.feature == "no-store" }

func (p *program) comparedJob() magne.Job[tally.Args] {
	return magne.Job[tally.Args]{Name: "chore", Queue: p.job.Queue}
}

func (p *program) sendCompared(ctx context.Context, m *magne.Runtime, b *batch) error {
	job := p.comparedJob()
	all := make([]tally.Args, len(b.Seconds))
	for i, seconds := range b.Seconds {
		all[i] = tally.Args{Index: b.First + i, Seconds: seconds, Text: b.Text}
	}
	if b.Timed != "" {
		return timeEach(ctx, m, job, all)
	}
	// Goroutines: each ends when its jobs are confirmed. A panic ends the program.
	var sending errgroup.Group
	sending.SetLimit(16) // as for asynq, which has no call that sends many jobs
	if p.feature == "store" && os.Getenv("BENCH_WORK") != "live-single" {
		for part := range slices.Chunk(all, 500) {
			sending.Go(func() error { _, err := job.SendMany(ctx, m, part); return err })
		}
	} else {
		for _, a := range all {
			sending.Go(func() error { _, err := job.Send(ctx, m, a); return err })
		}
	}
	if err := sending.Wait(); err != nil {
		return err
	}
	fmt.Println("accepted")
	return nil
}

// timeEach sends one job after another, and prints the milliseconds that each took.
func timeEach(ctx context.Context, m *magne.Runtime, job magne.Job[tally.Args], all []tally.Args) error {
	times := make([]float64, len(all))
	for i, a := range all {
		began := time.Now()
		if _, err := job.Send(ctx, m, a); err != nil {
			return err
		}
		times[i] = 1000 * time.Since(began).Seconds()
	}
	return json.NewEncoder(os.Stdout).Encode(times)
}

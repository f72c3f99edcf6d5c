package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"golang.org/x/sync/errgroup"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/bench/internal/report"
	"github.com/magne-actors/magne-actors/bench/internal/tally"
	"github.com/magne-actors/magne-actors/instance"
)

// batch describes consecutive jobs, one for each sleep time in Seconds.
type batch struct {
	First   int
	Seconds []float64
	Text    string
}

func main() {
	concurrency := flag.Int("concurrency", 0, "how many jobs run at a time (default: that of magne.Options)")
	flag.Parse()
	o := magne.Options{Concurrency: *concurrency}
	exitOn(run(context.Background(), o))
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "embedded:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o magne.Options) error {
	t, err := tally.Open(os.Getenv("BENCH_TALLY"))
	if err != nil {
		return err
	}
	job := magne.Job[tally.Args]{Name: "chore", Queue: "work"}
	m, err := instance.Start(ctx, o, job.Do(func(_ context.Context, a tally.Args) error {
		t.Do(a)
		return nil
	}))
	if err != nil {
		return err
	}
	stopped, cancel := signal.NotifyContext(ctx, syscall.SIGTERM)
	defer cancel()
	for in := json.NewDecoder(os.Stdin); in.More(); {
		var b batch
		if err := in.Decode(&b); err != nil {
			return err
		}
		// Goroutines: one for each batch, until it is sent.
		go func() {
			exitOn(send(ctx, m, job, b))
			fmt.Println("accepted")
		}()
	}
	<-stopped.Done()
	return m.Stop(ctx)
}

// send sends a batch in the same way as ../peers does for River.
func send(ctx context.Context, m *instance.Instance, job magne.Job[tally.Args], b batch) error {
	all := make([]tally.Args, len(b.Seconds))
	for i, seconds := range b.Seconds {
		all[i] = tally.Args{Index: b.First + i, Seconds: seconds, Text: b.Text}
	}
	if os.Getenv("BENCH_WORK") == report.LiveSingle {
		var sending errgroup.Group
		sending.SetLimit(16)
		for _, a := range all {
			// Goroutines: each ends when its job is confirmed.
			sending.Go(func() error { _, err := job.Send(ctx, m, a); return err })
		}
		return sending.Wait()
	}
	for part := range slices.Chunk(all, 500) {
		if _, err := job.SendMany(ctx, m, part); err != nil {
			return err
		}
	}
	return nil
}

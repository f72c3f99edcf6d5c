package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strconv"

	magne "github.com/magne-actors/magne-actors"
)

// workerArg is the first argument that makes this program run as a Go worker to be measured. It is
// followed by "magne" or "bare" and the concurrency.
const workerArg = "worker"

// goWorker runs tasks until it is killed.
func goWorker(ctx context.Context, kind, concurrencyArg string) error {
	concurrency, err := strconv.Atoi(concurrencyArg)
	if err != nil {
		return err
	}
	t, err := openTally(os.Getenv("BENCH_TALLY"))
	if err != nil {
		return err
	}
	j := &job{URL: os.Getenv("BENCH_URL"), Queue: os.Getenv("BENCH_QUEUE"), High: concurrency}
	if kind == "bare" {
		return bareWorker(j, t)
	}
	o := magne.Options{URL: j.URL, Concurrency: concurrency}
	_, err = magne.Start(ctx, o, magne.Job[taskArgs]{Name: "chore", Queue: j.Queue}.Do(func(_ context.Context, c taskArgs) error {
		t.do(c)
		return nil
	}))
	if err != nil {
		return err
	}
	select {}
}

func bareWorker(j *job, t tally) error {
	r, err := openRaw(j, j.High)
	if err != nil {
		return err
	}
	for i := 1; ; i++ {
		d, err := r.next()
		if err != nil {
			return err
		}
		var c taskArgs
		if err := json.Unmarshal(d.Body, &struct{ Args [3]any }{[3]any{&c.Index, &c.Seconds, &c.Text}}); err != nil {
			return err
		}
		if c.Seconds > 0 {
			// Goroutines: one for each sleeping task; it ends when the task does.
			go func() { t.do(c); _ = d.Ack(false) }() // if the channel is closed, r.next reports it
			continue
		}
		if t.do(c); i%ackEvery == 0 {
			if err := d.Ack(true); err != nil {
				return fmt.Errorf("ack: %w", err)
			}
		}
	}
}

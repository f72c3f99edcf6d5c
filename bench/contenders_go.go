package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strconv"

	magne "github.com/magne-actors/magne-actors"
)

// workerArg, with magne or bare and a concurrency, makes the program a contender.
const workerArg = "worker"

// goWorker runs tasks until it is killed.
func goWorker(ctx context.Context, kind, atOnce string) error {
	concurrency, err := strconv.Atoi(atOnce)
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
	_, err = magne.Start(ctx, o, magne.Job[chore]{Name: "chore", Queue: j.Queue}.Do(func(_ context.Context, c chore) error {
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
		var c chore
		if err := json.Unmarshal(d.Body, &struct{ Args [3]any }{[3]any{&c.Index, &c.Seconds, &c.Text}}); err != nil {
			return err
		}
		if c.Seconds > 0 {
			// Goroutines: one for each task that sleeps, until it has.
			go func() { t.do(c); _ = d.Ack(false) }() // next notices a channel that is closed
			continue
		}
		if t.do(c); i%ackEvery == 0 {
			if err := d.Ack(true); err != nil {
				return fmt.Errorf("ack: %w", err)
			}
		}
	}
}

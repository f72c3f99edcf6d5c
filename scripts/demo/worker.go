package main

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/magne-actors/magne-actors/sdk/child"
	"github.com/magne-actors/magne-actors/task"
)

// serveTasks is the main function of the demo's worker processes.
func serveTasks(ctx context.Context) error {
	mux := task.NewMux()
	mux.Handle("resize", task.Func(resize))
	mux.Handle("charge", task.FuncResult(charge))
	mux.Handle("render", task.FuncResult(render))
	return child.Serve(ctx, mux, child.Options{})
}

// resize takes a moment and succeeds.
func resize(ctx context.Context, _ string) error {
	return wait(ctx, 20*time.Millisecond)
}

// charge fails on its first attempt.
func charge(_ context.Context, order string) (string, error) {
	if firstTime("charge") {
		return "", task.WithKind(errors.New("the payment service did not answer"), "unavailable")
	}
	return "charged " + order, nil
}

// render kills its worker process the first time it runs.
func render(_ context.Context, file string) (string, error) {
	if firstTime("render") {
		os.Exit(1)
	}
	return "rendered " + file, nil
}

// firstTime reports whether no worker has called it with this name before. It leaves a file in
// the working directory, which outlives the process.
func firstTime(name string) bool {
	return !errors.Is(os.Mkdir(name+".ran", 0o700), fs.ErrExist)
}

func wait(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

package main

import (
	"context"
	"os"

	"github.com/magne-actors/magne-actors/sdk/child"
	"github.com/magne-actors/magne-actors/task"
)

// workerArg is the argument that makes this program act as a worker process of the instance under
// inspection.
const workerArg = "worker"

// serve runs this program as the worker process of the pool "seats".
func serve(ctx context.Context) error {
	mux := task.NewMux()
	mux.Handle("done", task.HandlerFunc(func(context.Context, *task.Message) error { return nil }))
	mux.Handle("stay", task.HandlerFunc(func(ctx context.Context, _ *task.Message) error {
		<-ctx.Done()
		return ctx.Err()
	}))
	mux.Handle("die", task.HandlerFunc(func(context.Context, *task.Message) error {
		os.Exit(7)
		return nil
	}))
	return child.Serve(ctx, mux, child.Options{})
}

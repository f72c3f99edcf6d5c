// Command worker defines the tasks that magne-actors runs. For the SDK's documentation, run:
//
//	go doc github.com/magne-actors/magne-actors/sdk/child
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/magne-actors/magne-actors/sdk/child"
	"github.com/magne-actors/magne-actors/task"
)

func main() {
	mux := task.NewMux()
	mux.Handle("hello", task.Func(hello))
	mux.Handle("nap", task.Func(nap))
	if err := child.Serve(context.Background(), mux, child.Options{Concurrency: 10}); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func hello(_ context.Context, name string) error {
	_, err := fmt.Fprintln(os.Stdout, "hello, "+name) // output goes to the magne-actors log
	return err
}

func nap(ctx context.Context, seconds float64) error {
	if seconds < 0 {
		return task.Discard(errors.New("seconds must not be negative")) // a retry would fail too, so send the job to the dead-letter queue
	}
	select {
	case <-time.After(time.Duration(seconds * float64(time.Second))):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

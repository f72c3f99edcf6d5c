package process_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/sdk/child"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// serveWithSDK is a Go worker with a task that never ends, and one that waits for a file.
func serveWithSDK() error {
	mux := task.NewMux()
	mux.Handle("blocked", task.HandlerFunc(func(context.Context, *task.Message) error { select {} }))
	mux.Handle("wait", task.Func(func(ctx context.Context, file string) error {
		for {
			if _, err := os.Stat(file); err == nil || ctx.Err() != nil {
				return ctx.Err()
			}
			<-time.After(10 * time.Millisecond)
		}
	}))
	return child.Serve(context.Background(), mux, child.Options{Concurrency: 2})
}

func TestABlockedTaskInAGoWorkerDoesNotInterruptAnother(t *testing.T) {
	for why, cause := range map[string]error{process.WhyTimeout: context.DeadlineExceeded, process.WhyOperator: context.Canceled} {
		t.Run(why, func(t *testing.T) {
			t.Parallel()
			o := options("Go SDK")
			o.Concurrency = 2
			setCancelGrace(&o, 100*time.Millisecond)
			g := newRig(t, rigOptions{options: o})
			g.ready()
			old := g.pid()
			file := filepath.Join(t.TempDir(), "release")
			ctx, cancel := context.WithCancelCause(t.Context())
			blocked := make(chan error, 1)
			healthy := make(chan error, 1)
			go func() { blocked <- g.slots[0].Run(ctx, message("blocked")) }()
			go func() { healthy <- g.do("wait", strconv.Quote(file)) }()
			g.await("both tasks run", func() bool { return g.slots[0].Running() == 2 })
			cancel(cause)
			g.await("a new process has taken over", func() bool {
				pid := g.node(0).PID
				return pid != nil && *pid != old
			})
			if err := g.persist("wait", strconv.Quote(os.Args[0])); err != nil {
				t.Errorf("a task in the new process: got %v, want success", err)
			}
			if n := g.node(0); n.Processes != 2 || n.Overdue.Count != 1 || n.Overdue.TaskName != "blocked" {
				t.Errorf("got %d processes and the overdue jobs %+v, want 2 and the blocked one", n.Processes, n.Overdue)
			}
			if len(blocked) > 0 {
				t.Error("the blocked task has a result while it is still running")
			}
			if err := os.WriteFile(file, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := <-healthy; err != nil {
				t.Errorf("the healthy task: got %v, want success", err)
			}
			err := <-blocked
			if lost, ok := errors.AsType[*process.LostError](err); !ok || lost.Why != why {
				t.Errorf("the blocked task: got %v, want a lost worker with the cause %s", err, why)
			}
		})
	}
}

package task

import (
	"context"
	"errors"
	"net"
	"runtime"
	"sync"
	"testing"
)

func TestReturnFailsOnlyIfALoopHasSeenTheEndOfItsContext(t *testing.T) {
	type key struct{}
	for name, c := range map[string]struct {
		work func(ctx context.Context, end func())
		want error
	}{
		"a loop that checks Err": {func(ctx context.Context, end func()) {
			for ctx.Err() == nil {
				end()
			}
		}, context.Canceled},
		"a loop that checks the cause of a context with a value": {func(ctx context.Context, end func()) {
			for context.Cause(context.WithValue(ctx, key{}, 1)) == nil {
				end()
			}
		}, context.Canceled},
		"a loop after many other checks": {func(ctx context.Context, end func()) {
			for range firstChecks {
				_ = ctx.Err()
			}
			for i := 0; ctx.Err() == nil; i++ {
				if i == checksPerSample {
					end()
				}
			}
		}, context.Canceled},
		"a payment that logs the error of its context": {func(ctx context.Context, end func()) {
			end()
			t.Log(ctx.Err())
		}, nil},
		"a payment between two calls of a helper that checks": {func(ctx context.Context, end func()) {
			audit := func() { _ = ctx.Err() }
			audit()
			end()
			audit()
		}, nil},
		"a payment after a check": {func(ctx context.Context, end func()) {
			if ctx.Err() == nil {
				end()
			}
		}, nil},
		"a payment before I/O that fails": {func(ctx context.Context, end func()) {
			end()
			_, _ = new(net.Dialer).DialContext(ctx, "unix", t.TempDir()+"/log")
			_, cancel := context.WithCancel(ctx)
			cancel()
		}, nil},
		"a payment beside a goroutine that watches the context": {func(ctx context.Context, end func()) {
			var watcher sync.WaitGroup
			watcher.Go(func() {
				for ctx.Err() == nil {
					end()
				}
			})
			watcher.Wait()
		}, nil},
	} {
		for _, withMiddleware := range []bool{false, true} {
			ctx, end := context.WithCancel(t.Context())
			mux := NewMux()
			mux.Handle("work", HandlerFunc(func(ctx context.Context, _ *Message) error {
				c.work(ctx, end)
				return nil
			}))
			if withMiddleware {
				mux.Use(deriveAndCheck)
			}
			m := &Message{Name: "work"}
			if err := mux.Prepare(m).Handle(ctx, m); !errors.Is(err, c.want) {
				t.Errorf("%s, with middleware %v: got %v, want %v", name, withMiddleware, err, c.want)
			}
			end()
		}
	}
}

// deriveAndCheck is a middleware that gives the handler a context of its own, and checks it afterwards.
func deriveAndCheck(next Handler) Handler {
	return HandlerFunc(func(ctx context.Context, m *Message) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer ctx.Err()
		return next.Handle(ctx, m)
	})
}

func TestOnlyChecksInTheHandlersPackageCount(t *testing.T) {
	const handler = "example.com/tasks%2ev2.Import.func1"
	for caller, want := range map[string]bool{
		"example.com/tasks%2ev2.(*rows).next":      true,
		"example.com/shop/internal/rows.Copy[...]": false,
		"main.copyRows": false,
		"github.com/jackc/pgx/v5/pgconn.(*PgConn).Exec":       false,
		"database/sql.(*DB).conn":                             false,
		"github.com/magne-actors/magne-actors/task.Step[...]": false,
		"github.com/magne-actors/magne-actors.Job[...].Send":  false,
	} {
		calls := []runtime.Frame{{Function: caller}, {Function: handler}, {Function: "github.com/magne-actors/magne-actors/task.HandlerFunc.Handle"}}
		if got := isInHandlersPackage(calls); got != want {
			t.Errorf("%s: got %v, want %v", caller, got, want)
		}
	}
}

package actors

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/task"
)

type stuckClose struct{ broker.Session }

func (s stuckClose) Close(ctx context.Context) error {
	<-ctx.Done()
	s.Session.Close(ctx)
	return ctx.Err()
}

// A second signal arrives while the graceful shutdown closes the connection.
func TestAbortIsQuickWhileTheConnectionIsClosing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Pool{Mux: handlers(map[string]task.HandlerFunc{"ok": sleeper(0)})}, func(o *Options) {
			o.Dialer = wrapDialer{o.Dialer, func(s broker.Session) broker.Session { return stuckClose{s} }}
		})
		wait(time.Second)
		r.stop()
		wait(100 * time.Millisecond)
		begin := time.Now()
		r.system.Abort()
		<-r.result
		if took := time.Since(begin); took > 2*time.Second {
			t.Errorf("abort took %v, want at most 2 s", took)
		}
		wait(10 * time.Second) // lets the goroutines end that Run did not wait for
	})
}

// A second signal arrives after the shutdown timeout has cancelled the jobs.
func TestAbortAfterCutoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stuck := make(chan struct{})
		r := start(t, Pool{Mux: handlers(map[string]task.HandlerFunc{"s": func(context.Context, *task.Message) error { <-stuck; return nil }})}, func(o *Options) {
			o.Shutdown = time.Second
			o.Dialer = wrapDialer{o.Dialer, func(s broker.Session) broker.Session { return stuckClose{s} }}
		})
		r.put(1, "s")
		wait(time.Second)
		r.stop()
		wait(1100 * time.Millisecond)
		begin := time.Now()
		r.system.Abort()
		<-r.result
		if took := time.Since(begin); took > 2*time.Second {
			t.Errorf("abort took %v, want at most 2 s", took)
		}
		close(stuck)
		wait(10 * time.Second) // lets the goroutines end that Run did not wait for
	})
}

// Abort does not wait for a service that is slow to stop, and the log says so.
func TestAbortWithASlowService(t *testing.T) {
	for stopsIn, wantWarning := range map[time.Duration]bool{time.Second: false, 4 * time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			var log lockedLog
			r := start(t, Pool{Mux: handlers(map[string]task.HandlerFunc{"ok": sleeper(0)})}, func(o *Options) {
				o.Logger = slog.New(slog.NewTextHandler(&log, nil))
				o.Services = []Service{{ID: "x", Kind: "x", Run: func(ctx context.Context) error { <-ctx.Done(); wait(stopsIn); return nil }}}
			})
			r.until("it consumes", func() bool { return r.stats().Consuming })
			begin := time.Now()
			r.system.Abort()
			<-r.result
			if took := time.Since(begin); took > 2*time.Second {
				t.Errorf("abort took %v, want at most 2 s", took)
			}
			if got := log.String(); strings.Contains(got, "the forced shutdown has reached its time limit") != wantWarning {
				t.Errorf("a service that stops in %v: want the warning: %v; got the log:\n%s", stopsIn, wantWarning, got)
			}
			wait(10 * time.Second) // lets the goroutines end that Run did not wait for
		})
	}
}

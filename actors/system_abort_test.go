package actors

import (
	"context"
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

// Abort does not wait for a service that is slow to stop.
func TestAbortWithASlowService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, Pool{Mux: handlers(map[string]task.HandlerFunc{"ok": sleeper(0)})}, func(o *Options) {
			o.Services = []Service{{ID: "x", Kind: "x", Run: func(ctx context.Context) error { <-ctx.Done(); wait(4 * time.Second); return nil }}}
		})
		begin := time.Now()
		r.system.Abort()
		<-r.result
		if took := time.Since(begin); took > 2*time.Second {
			t.Errorf("abort took %v, want at most 2 s", took)
		}
		wait(10 * time.Second) // lets the goroutines end that Run did not wait for
	})
}

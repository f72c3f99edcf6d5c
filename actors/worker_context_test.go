package actors

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/internal/stop"
)

// lateContext ends before its children, which follow when done is closed.
type lateContext struct {
	context.Context
	done chan struct{}
}

func (c lateContext) Done() <-chan struct{} { return c.done }

func TestTaskWithATimeoutNoticesAShutdownAsSoonAsOtherTasksDo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ofPool, cancel := context.WithCancelCause(t.Context())
		late := lateContext{ofPool, make(chan struct{})}
		ctx := &taskContext{run: &run{generation: &generation{ctx: late}}}
		ctx.base, ctx.stopTimer = context.WithTimeoutCause(late, time.Hour, ErrTimeout)
		defer ctx.release()
		if got := stop.ReasonOf(ctx); got != stop.None {
			t.Errorf("before the shutdown: got the reason %q, want none", got)
		}

		cancel(ErrShutdown)
		time.AfterFunc(time.Millisecond, func() { close(late.done) })
		if got := stop.ReasonOf(ctx); got != stop.Runtime {
			t.Errorf("got the reason %q, want %q", got, stop.Runtime)
		}
	})
}

package actors

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/task"
)

// ErrCancelled is the cause of a task's context that an operator cancelled.
var ErrCancelled = errors.New("the task was cancelled by an operator")

// taskContext is the context of one task. It creates a cancellable context only on first use, because
// most tasks never call Done and are never cancelled. Creating one for every task costs 5.5 µs of CPU
// per task instead of 4.9 µs.
type taskContext struct {
	run   *run
	base  context.Context
	inner atomic.Pointer[cancellable]

	settled atomic.Bool // the task has called task.Settle
	retried atomic.Pointer[ownRetry]
	result  atomic.Pointer[result]
	sent    atomic.Pointer[sentList]
}

type cancellable struct {
	context.Context
	cancel context.CancelCauseFunc
}

// get returns the cancellable context, and creates it on first use.
func (t *taskContext) get() *cancellable {
	if c := t.inner.Load(); c != nil {
		return c
	}
	ctx, cancel := context.WithCancelCause(t.base)
	c := &cancellable{ctx, cancel}
	if !t.inner.CompareAndSwap(nil, c) {
		cancel(nil)
	}
	return t.inner.Load()
}

func (t *taskContext) current() context.Context {
	if c := t.inner.Load(); c != nil {
		return c
	}
	return t.base
}

// cancel may be called from any goroutine at any time.
func (t *taskContext) cancel(cause error) { t.get().cancel(cause) }

// release frees the cancellable context, if there is one, when the task has ended.
func (t *taskContext) release() {
	if c := t.inner.Load(); c != nil {
		c.cancel(nil)
	}
}

// Deadline implements context.Context.
func (t *taskContext) Deadline() (time.Time, bool) { return t.base.Deadline() }

// Done implements context.Context. It creates the cancellable context.
func (t *taskContext) Done() <-chan struct{} { return t.get().Done() }

// Err implements context.Context.
func (t *taskContext) Err() error { return t.current().Err() }

// Value returns t itself for the keys of task.Settle, task.Send and task.Return, and the message for
// task.Current. Other keys go to the inner context, which context.Cause and derived contexts rely on.
func (t *taskContext) Value(key any) any {
	switch {
	case key == (task.SettleKey{}), key == (task.SendKey{}),
		key == (task.ResultKey{}) && (t.run.isCall() || passesResult(t.run.task.Load())):
		return t
	case key == (task.CurrentKey{}):
		return t.run.task.Load()
	}
	return t.current().Value(key)
}

// Settle implements task.Settle.
func (t *taskContext) Settle() {
	t.settled.Store(true)
	t.run.generation.pool.toRouter((*settleEarly)(t.run))
}

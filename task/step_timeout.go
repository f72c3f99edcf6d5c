package task

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"
)

type stepTimeoutKey struct{}

// WithStepTimeout returns a context whose steps have a timeout for each attempt. Zero means none.
//
// At the timeout, the context of the step's function ends. The attempt has then failed with the kind
// [KindTimeout], even if the function returns no error, because it may have stopped early. [Step] waits for a
// function that never uses its context, and records its result if it succeeds.
func WithStepTimeout(ctx context.Context, timeout time.Duration) context.Context {
	return context.WithValue(ctx, stepTimeoutKey{}, timeout)
}

// callStep makes one attempt at a step.
func callStep[R any](ctx context.Context, name string, f func(context.Context) (R, error)) (R, error) {
	ctx = context.WithValue(ctx, insideStepKey{}, name)
	timeout, _ := ctx.Value(stepTimeoutKey{}).(time.Duration)
	if timeout == 0 {
		return f(ctx)
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	observed := &observedContext{Context: limited}
	result, err := f(observed) //nolint:contextcheck // it wraps limited
	timedOut := limited.Err() != nil && ctx.Err() == nil
	if err == nil && timedOut && observed.used.Load() {
		err = context.DeadlineExceeded
	}
	if OutcomeOf(err).Kind == KindFailed && timedOut {
		err = WithKind(fmt.Errorf("the step %q has reached its timeout of %v: %w", name, timeout, err), KindTimeout)
	}
	return result, err
}

// observedContext notes whether a function has asked when its context ends. If not, it cannot have stopped early.
type observedContext struct {
	context.Context
	used atomic.Bool
}

// Deadline implements context.Context.
func (c *observedContext) Deadline() (time.Time, bool) {
	c.used.Store(true)
	return c.Context.Deadline()
}

// Done implements context.Context.
func (c *observedContext) Done() <-chan struct{} {
	c.used.Store(true)
	return c.Context.Done()
}

// Err implements context.Context.
func (c *observedContext) Err() error {
	c.used.Store(true)
	return c.Context.Err()
}

package osproc

import (
	"context"
	"time"
)

type codeSinceKey struct{}

// WithCodeSince returns a context under which a process is not forked from a template that was started before t.
// A deployment passes the time at which it began, so that its processes share a template with the new code.
func WithCodeSince(ctx context.Context, t time.Time) context.Context {
	return context.WithValue(ctx, codeSinceKey{}, t)
}

// CodeSince returns the time that was given to [WithCodeSince], or zero.
func CodeSince(ctx context.Context) time.Time {
	t, _ := ctx.Value(codeSinceKey{}).(time.Time)
	return t
}

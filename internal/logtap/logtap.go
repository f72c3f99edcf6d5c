package logtap

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
)

// handler passes records to its slog.Handler, and to the attached one.
type handler struct {
	slog.Handler
	attached *atomic.Pointer[slog.Handler]   // shared by all derived handlers
	derive   func(slog.Handler) slog.Handler // repeats the calls of WithAttrs and WithGroup
}

// Wrap returns a logger that logs like log, and supports Attach.
func Wrap(log *slog.Logger) *slog.Logger {
	if _, wrapped := log.Handler().(*handler); wrapped {
		return log
	}
	return slog.New(&handler{log.Handler(), new(atomic.Pointer[slog.Handler]), func(h slog.Handler) slog.Handler { return h }})
}

// Attach also passes the records of log, and of the loggers derived from it, to h until stop is called.
// It replaces the previous handler. It has no effect unless log comes from Wrap.
func Attach(log *slog.Logger, h slog.Handler) (stop func()) {
	t, wrapped := log.Handler().(*handler)
	if !wrapped {
		return func() {}
	}
	t.attached.Store(&h)
	return func() { t.attached.CompareAndSwap(&h, nil) }
}

// Handle implements slog.Handler.
func (t *handler) Handle(ctx context.Context, r slog.Record) error {
	if h := t.attached.Load(); h != nil {
		_ = t.derive(*h).Handle(ctx, r.Clone()) // its failure must not affect the program's own log
	}
	return t.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (t *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return t.with(func(h slog.Handler) slog.Handler { return h.WithAttrs(slices.Clone(attrs)) })
}

// WithGroup implements slog.Handler.
func (t *handler) WithGroup(name string) slog.Handler {
	return t.with(func(h slog.Handler) slog.Handler { return h.WithGroup(name) })
}

func (t *handler) with(step func(slog.Handler) slog.Handler) slog.Handler {
	return &handler{step(t.Handler), t.attached, func(h slog.Handler) slog.Handler { return step(t.derive(h)) }}
}

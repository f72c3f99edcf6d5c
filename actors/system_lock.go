package actors

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/supervisor"
)

// This file makes the changes to a running System take turns, and refuses them during a shutdown.

var errShuttingDown = errors.New("actors: the instance is shutting down, and accepts no more changes")

// changeLock serializes changes. It is a channel of capacity 1, so that waiting for it can be
// cancelled.
type changeLock chan struct{}

// lock waits until no other change is in progress, or ctx ends.
func (t changeLock) lock(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done(): // its cause may say that the operation continues, but this one has not begun
		return fmt.Errorf("actors: nothing was changed, because another change is still in progress; try again later: %w", ctx.Err())
	}
}

func (t changeLock) unlock() { <-t }

// holdsLock is the context key that marks the calls within Exclusively.
type holdsLock struct{}

// Exclusively calls change once the pools have started, and lets other changes wait until it has returned. change
// makes its own with the context that it gets.
//
// It is for internal use, and may change in any release.
func (s *System) Exclusively(ctx context.Context, change func(context.Context) error) error {
	select {
	case <-s.poolsStarted:
	case <-ctx.Done():
		return fmt.Errorf("actors: the pools have not started: %w", ctx.Err())
	}
	return s.change(ctx, func() error { return change(context.WithValue(ctx, holdsLock{}, true)) })
}

// ShuttingDown reports whether the shutdown has begun.
//
// It is for internal use, and may change in any release.
func (s *System) ShuttingDown() bool { return s.stop.draining.Load() }

// change calls f when no other change is in progress.
func (s *System) change(ctx context.Context, f func() error) error {
	if ctx.Value(holdsLock{}) == nil {
		if err := s.changes.lock(ctx); err != nil {
			return err
		}
		defer s.changes.unlock()
	}
	if s.stop.draining.Load() {
		return errShuttingDown
	}
	return f()
}

// changePool is like change. It finds the pool after waiting, because the earlier change may have replaced it.
func (s *System) changePool(ctx context.Context, name string, f func(*pool) error) error {
	return s.change(ctx, func() error {
		p, err := s.pools.find(name)
		if err != nil {
			return err
		}
		return f(p)
	})
}

// retryDuringRestart repeats a request to a supervisor that is not running, until ctx ends or staysDown is true.
func retryDuringRestart(ctx context.Context, staysDown func() bool, request func() error) error {
	for {
		err := request()
		if !errors.Is(err, supervisor.ErrNotRunning) || staysDown() {
			return err
		}
		select {
		case <-time.After(askAgain / 10):
		case <-ctx.Done():
			return err
		}
	}
}

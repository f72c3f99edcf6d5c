package publisher

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/magne-actors/magne-actors/broker"
)

// readiness lets goroutines wait for an operation that is retried until it succeeds, such as
// connecting.
type readiness struct {
	ready   atomic.Bool
	attempt atomic.Pointer[attempt] // the current or next attempt
}

// attempt holds the result of one try of the operation.
type attempt struct {
	done chan struct{}
	err  error // set before done is closed
}

func newReadiness() *readiness {
	g := new(readiness)
	g.attempt.Store(&attempt{done: make(chan struct{})})
	return g
}

// finishAttempt reports the result of the current attempt to all waiting goroutines.
func (g *readiness) finishAttempt(err error) {
	a := g.attempt.Swap(&attempt{done: make(chan struct{})})
	a.err = err
	close(a.done)
}

// await blocks until an attempt has succeeded or failed permanently, the Publisher is closed, or ctx
// ends.
func (g *readiness) await(ctx context.Context, closed <-chan struct{}) error {
	var last error
	for {
		next := g.attempt.Load()
		if g.ready.Load() {
			return nil
		}
		select {
		case <-next.done:
			if last = next.err; last == nil || errors.Is(last, broker.ErrDenied) || errors.Is(last, broker.ErrTopology) {
				return last
			}
		case <-closed:
			return ErrClosed
		case <-ctx.Done():
			return errors.Join(ctx.Err(), last)
		}
	}
}

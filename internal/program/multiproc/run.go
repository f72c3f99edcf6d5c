package multiproc

import (
	"context"
	"errors"
	"time"

	"github.com/magne-actors/magne-actors/internal/chans"
	"github.com/magne-actors/magne-actors/internal/guard"
)

// Run starts the replicas and blocks. It may be called only once.
//
// When ctx ends, Run shuts the replicas down gracefully and returns nil, or an error that names those
// that did not stop cleanly. If a replica exits for a reason that a restart would not fix, Run shuts
// the others down gracefully and returns an *ExitError. It returns ErrAborted after Abort, and a
// *supervisor.ExhaustedError if the root supervisor gives up.
func (g *Group) Run(ctx context.Context) error {
	defer g.system.Close()
	root, stopRoot := context.WithCancel(context.WithoutCancel(ctx))
	defer stopRoot()
	ended := make(chan error, 1)
	// Goroutines: this one ends with the supervision tree.
	guard.Go(func() { ended <- g.system.Run(root, "root", g.o.Root, g.children()...) },
		func(err error) { ended <- err })
	var err error
	select {
	case err = <-ended:
		return err
	case err = <-g.failed:
	case <-g.finished:
	case <-ctx.Done():
	case <-g.aborted:
	}
	over, early := g.drain(ended)
	stopRoot()
	if !over {
		early = <-ended
	}
	if chans.IsClosed(g.aborted) {
		return ErrAborted
	}
	return errors.Join(err, early, g.killed())
}

// Stopping reports whether the shutdown has begun.
func (g *Group) Stopping() bool { return chans.IsClosed(g.draining) }

// drain stops the replicas but keeps the rest of the supervision tree running, so that the control
// API works during the shutdown. It reports whether the tree ended meanwhile, and with which error.
func (g *Group) drain(ended <-chan error) (over bool, err error) {
	close(g.draining)
	limit := time.NewTimer(g.o.Grace + 2*abortTimeout)
	defer limit.Stop()
	for _, m := range g.replicas {
		p := m.proc.Load()
		if p == nil {
			continue
		}
		select {
		case <-p.Done():
		case err := <-ended:
			return true, err
		case <-limit.C: // osproc.Host kills the remaining processes
			return false, nil
		}
	}
	return false, nil
}

// killed returns an error that names the replicas that did not shut down cleanly.
func (g *Group) killed() error {
	var errs []error
	for _, m := range g.replicas {
		if err := m.stopErr.Load(); err != nil {
			errs = append(errs, *err)
		}
	}
	return joined(errs)
}

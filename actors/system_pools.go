package actors

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/redelivery"
	"github.com/magne-actors/magne-actors/internal/chans"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file adds, removes and replaces the pools of a running System.

// AddPool starts one more pool and returns nil when it is up.
func (s *System) AddPool(ctx context.Context, o Pool) error {
	return s.change(ctx, func() error { return s.add(ctx, o, nil) })
}

// add starts a pool. old is the removed pool that it replaces, or nil.
func (s *System) add(ctx context.Context, o Pool, old *pool) error {
	o = o.withDefaults()
	if err := errors.Join(append(o.problems(), s.nameTaken(o.Name))...); err != nil {
		return fmt.Errorf("actors: add pool %q: %w", o.Name, err)
	}
	p, err := s.newPool(o)
	if err != nil {
		return err
	}
	if old != nil {
		p.pausedByOperator = old.pausedByOperator
	}
	if old != nil && old.Queue.Name == p.Queue.Name {
		p.purges = old.purges
		p.redeliveries = old.redeliveries // the stored results apply to the same messages
		p.redeliveries.memory.Resize(redelivery.RecentFor(p.High))
	}
	isNewGroup := s.share(p, s.pools.all())
	s.pools.put(append(slices.Clone(s.pools.all()), p))
	chans.Notify(s.storeChanged)
	if isNewGroup {
		err = p.processes.shared.start(ctx)
	}
	if err == nil {
		err = s.addChild(ctx, p.child())
	}
	if err != nil {
		s.pools.put(without(s.pools.all(), p))
		_ = p.processes.shared.stopIfUnused(ctx) // it may not have started
		s.tellBroker(&forgetPool{p})
		p.limits.throttle.close()
		p.policies.close()
		return fmt.Errorf("actors: add pool %q: %w", o.Name, err)
	}
	return nil
}

// addChild adds a subtree to the supervisor of the pools.
func (s *System) addChild(ctx context.Context, c supervisor.Child) error {
	return retryDuringRestart(ctx, s.stop.draining.Load, func() error {
		switch {
		case s.system.Inspect(c.ID) == nil:
			return s.system.Add(ctx, "pools", c)
		case s.system.Inspect("pools").State != treenode.Up: // a restart has interrupted the previous attempt
			return supervisor.ErrNotRunning
		}
		return nil
	})
}

// removeChild removes a subtree from the supervisor of the pools. It waits for a restart of that supervisor even after
// ctx has ended, because a drained pool that stays in the tree can neither run nor be added again.
func (s *System) removeChild(ctx context.Context, id string) error {
	ctx = context.WithoutCancel(ctx)
	staysDown := func() bool { return s.stop.draining.Load() || s.system.Inspect("pools").State == treenode.Failed }
	return retryDuringRestart(ctx, staysDown, func() error {
		attempt, cancel := context.WithTimeout(ctx, s.opts.Shutdown+forceLimit)
		defer cancel()
		err := s.system.Remove(attempt, id)
		if s.system.Inspect(id) == nil { // an attempt that a restart has interrupted may have removed it
			return nil
		}
		return err
	})
}

func (s *System) nameTaken(name string) error {
	if s.system.Inspect(name) != nil {
		return errors.New("a node with that name already exists")
	}
	return nil
}

// RemovePool shuts a pool down gracefully, and blocks until that is done. The pool stops consuming
// and requeues the jobs that have not started. Running tasks get Options.Shutdown to finish, and are
// then cancelled and requeued. If ctx ends, they are cancelled immediately.
func (s *System) RemovePool(ctx context.Context, name string) error {
	return s.changePool(ctx, name, func(p *pool) error {
		p.removing.Store(true)
		s.fleet.member.Changed() // other pools take over the schedules of its program
		return s.remove(ctx, p)
	})
}

func (s *System) remove(ctx context.Context, p *pool) error {
	p.leaving.Store(true)
	s.tellBroker(&drainPool{p})
	if !p.awaitDrained(ctx.Done(), s.opts.Shutdown) {
		p.log.Warn("cancelling the running jobs of a pool that is removed", "cause", ErrShutdown)
		p.toRouter(&cancelTasks{ErrShutdown, gracefulCancelWait})
		p.awaitDrained(nil, 2*gracefulCancelWait)
	}
	if s.stop.draining.Load() { // the shutdown stops the pool, after it has flushed the acks
		return errShuttingDown
	}
	err := s.removeChild(ctx, p.Name)
	p.limits.throttle.close()
	p.policies.close()
	s.tellBroker(&forgetPool{p})
	s.pools.put(without(s.pools.all(), p))
	if err = errors.Join(err, p.processes.shared.stopIfUnused(ctx)); err != nil {
		return fmt.Errorf("actors: remove pool %q: %w", p.Name, err)
	}
	return nil
}

// forceLimit is longer than it takes to kill processes that do not stop, with the default
// timeout.kill_after.
const forceLimit = 10 * time.Second

// awaitDrained reports whether the pool was drained in time.
func (p *pool) awaitDrained(abort <-chan struct{}, within time.Duration) bool {
	limit := time.NewTimer(within)
	defer limit.Stop()
	select {
	case <-p.drained:
		return true
	case <-abort:
	case <-limit.C:
	}
	return false
}

// ReplacePool gives a pool new options. Normally it removes the pool as RemovePool does, and adds it
// again. If the pool has mode Process and only its process options, number of workers or watermarks
// change, it keeps running and its processes are replaced one at a time; see process.Slot. If the new
// processes do not become ready, nothing is changed and the error wraps ErrKept.
func (s *System) ReplacePool(ctx context.Context, o Pool) error {
	o = o.withDefaults()
	return s.changePool(ctx, o.Name, func(p *pool) error { return s.replace(ctx, p, o) })
}

func (s *System) replace(ctx context.Context, p *pool, o Pool) error {
	if err := errors.Join(append(o.problems(), s.fleet.checkThrottle(&o), s.checkStore(&o))...); err != nil {
		return fmt.Errorf("actors: replace pool %q: %w", o.Name, err)
	}
	cannotScale := p.retrying.Load() && o.Size == nil && int64(o.Workers) != p.size.Load() // it is parked
	if p.canUpdateInPlace(o) && s.keepsGroup(p, o) && !cannotScale {
		return s.updateInPlace(ctx, p, o)
	}
	defer s.pools.keepName(p)() // for Pause and Resume
	if err := s.remove(ctx, p); err != nil {
		return err
	}
	return s.add(ctx, o, p)
}

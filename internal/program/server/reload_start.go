package server

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/guard"
	"github.com/magne-actors/magne-actors/internal/program/control"
)

// This file makes a reload wait for the pools that it has changed. A pool counts as added before it has a worker
// or a consumer.

const (
	poolStartLimit = 45 * time.Second // shorter than a request of the control API may take
	poolStartPoll  = 50 * time.Millisecond
	subscribeLimit = 10 * time.Second // the least time that a slow pool gets to subscribe after its first worker is up
	// slowestStart times start_timeout is more than a start can take on a machine whose CPUs are busy.
	slowestStart = 6
)

// expectStart notes that awaitStarts must check the pool of c, which has been applied. It restarts a pool that is
// waiting for its next retry, because the change may have repaired it. It returns a note for a pool that was parked.
func (r *reloader) expectStart(ctx context.Context, c control.Change) (note string) {
	isNew := c.Action == config.ActionAdd || c.Action == config.ActionRestart
	switch s := r.statsByPool()[c.Pool]; {
	case s == nil:
		return ""
	case isNew:
	case !s.Parked && (s.Workers > 0 || c.Action == config.ActionLimit): // the change has not stopped it
		return ""
	case !s.Parked:
	case !s.Recovers:
		note = fmt.Sprintf("; it was given up before and is not started by this: `magne-actors why %s` says how", c.Pool)
		if c.Action == config.ActionLimit { // that change is complete without a worker
			return note
		}
	case c.Action == config.ActionLimit: // watermarks cannot repair a worker
		return "; it is parked, and its next retry uses the new configuration"
	default:
		note = "; it was parked, and is starting again"
		if err := r.system.Restart(ctx, "pool:"+c.Pool); err != nil {
			note = fmt.Sprintf("; it is parked, and could not be restarted: %v", err)
		}
	}
	r.unstarted[c.Pool] = true
	return note
}

// startingPool is a pool that a reload waits for.
type startingPool struct {
	name     string
	crashes  int64     // before the wait
	loadedBy time.Time // when its start_timeout has certainly passed

	problem string // why it runs no jobs; "" if it does or is gone
	pending bool   // it may still start
}

func (p startingPool) err() error {
	if p.problem == "" {
		return nil
	}
	return fmt.Errorf("pool %s has its new configuration, but runs no jobs: %s; see `magne-actors why %s`, and reload again after any correction", p.name, p.problem, p.name)
}

// awaitStarts blocks until each pool in r.unstarted has started or failed, for at most poolStartLimit. Those that have
// not started stay in the set, so that repeating the reload does not succeed while they are down.
func (r *reloader) awaitStarts(ctx context.Context, options map[string]actors.Pool) (starting []startingPool, failures []error) {
	deadline := time.Now().Add(poolStartLimit)
	before := r.statsByPool()
	for _, name := range slices.Sorted(maps.Keys(r.unstarted)) {
		p := startingPool{name: name}
		if s := before[name]; s != nil {
			p.crashes = s.Outcomes.Crashes
		}
		if o := options[name].Process; o != nil {
			p.loadedBy = time.Now().Add(slowestStart * o.StartTimeout)
		}
		switch p = r.awaitStart(ctx, p, deadline); {
		case p.pending:
			r.log.Warn("a reloaded pool runs no jobs yet", "pool", name, "cause", p.problem)
			starting = append(starting, p)
		case p.problem != "":
			failures = append(failures, p.err())
		default:
			delete(r.unstarted, name)
		}
	}
	return starting, failures
}

// awaitSlowStart keeps waiting for a pool while its first worker loads. Any goroutine may call it.
func (r *reloader) awaitSlowStart(ctx context.Context, p startingPool) startingPool {
	for loading := true; loading && p.pending && ctx.Err() == nil; {
		s := r.statsByPool()[p.name]
		loading = s != nil && s.Workers == 0 && time.Now().Before(p.loadedBy)
		p = r.awaitStart(ctx, p, time.Now().Add(subscribeLimit))
	}
	return p
}

// awaitStart blocks until the pool has started or failed, or until the deadline.
func (r *reloader) awaitStart(ctx context.Context, p startingPool, deadline time.Time) startingPool {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	for {
		p.problem, p.pending = startProblem(r.statsByPool()[p.name], p.crashes)
		if !p.pending || ctx.Err() != nil {
			return p
		}
		select {
		case <-time.After(poolStartPoll):
		case <-ctx.Done():
		}
	}
}

// startProblem returns why a pool has not started, and whether it still may. s is nil if the pool is gone.
func startProblem(s *actors.PoolStats, earlierCrashes int64) (problem string, pending bool) {
	switch {
	case s == nil:
		return "", false
	case s.Parked && !s.Recovers:
		return "it is parked until `magne-actors restart`" + inParentheses(s.Outcomes.LastCrash), false
	case s.Parked, s.Workers == 0 && s.Delivered == 0 && s.Outcomes.Crashes > earlierCrashes:
		return "its workers fail to start, and it keeps trying" + inParentheses(s.Outcomes.LastCrash), false
	case s.Workers > 0 && (s.Consuming || s.Suspended):
		return "", false
	case s.Liveness.State == actors.LiveFailed:
		return "it cannot consume its queue, and keeps trying" + inParentheses(s.Liveness.Cause), false
	case s.Liveness.State == actors.LiveDraining && !s.Removing:
		return "the instance is shutting down", false
	}
	return "it is still starting, and another reload waits for it again" + inParentheses(s.Liveness.Cause), true
}

// inBackgroundAfter waits for the reload of the replicas only up to limit, so that a pool that loads slowly does not
// delay a reload with a correction.
func inBackgroundAfter(limit time.Duration, log *slog.Logger, reload func() outcome) outcome {
	done := make(chan outcome, 1)
	began := time.Now()
	end := func(o outcome) {
		if o.err != nil && time.Since(began) >= limit { // after SIGHUP, nothing else reports it
			log.Error("reload failed in part", "err", o.err)
		}
		done <- o
	}
	// Goroutines: ends with the reload.
	guard.Go(func() { end(reload()) }, func(err error) { end(outcome{err: err}) })
	select {
	case o := <-done:
		return o
	case <-time.After(limit):
		return outcome{later: done}
	}
}

func inParentheses(detail string) string {
	if detail == "" {
		return ""
	}
	return " (" + detail + ")"
}

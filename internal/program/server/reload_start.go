package server

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/program/control"
)

// This file makes a reload wait for the pools that it has changed. A pool counts as added before it has a worker
// or a consumer.

const (
	poolStartLimit = 45 * time.Second // shorter than a request of the control API may take
	poolStartPoll  = 50 * time.Millisecond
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

// awaitStarts blocks until each pool in r.unstarted has started or failed, and returns the failures. Those pools
// stay in the set, so that repeating the reload does not succeed while they are down.
func (r *reloader) awaitStarts(ctx context.Context) (errs []error) {
	ctx, cancel := context.WithTimeout(ctx, poolStartLimit)
	defer cancel()
	before := r.statsByPool()
	for _, pool := range slices.Sorted(maps.Keys(r.unstarted)) {
		if problem := r.awaitStart(ctx, pool, before[pool]); problem != "" {
			errs = append(errs, fmt.Errorf("pool %s has its new configuration, but runs no jobs: %s; see `magne-actors why %s`, and reload again after any correction", pool, problem, pool))
		} else {
			delete(r.unstarted, pool)
		}
	}
	return errs
}

// awaitStart returns why the pool has not started, or "" if it has or is gone.
func (r *reloader) awaitStart(ctx context.Context, pool string, before *actors.PoolStats) string {
	for {
		switch s := r.statsByPool()[pool]; {
		case s == nil || before == nil:
			return ""
		case s.Parked && !s.Recovers:
			return "it is parked until `magne-actors restart`" + inParentheses(s.Outcomes.LastCrash)
		case s.Parked, s.Workers == 0 && s.Delivered == 0 && s.Outcomes.Crashes > before.Outcomes.Crashes:
			return "its workers fail to start, and it keeps trying" + inParentheses(s.Outcomes.LastCrash)
		case s.Workers > 0 && (s.Consuming || s.Suspended):
			return ""
		case s.Liveness.State == actors.LiveFailed:
			return "it cannot consume its queue, and keeps trying" + inParentheses(s.Liveness.Cause)
		case s.Liveness.State == actors.LiveDraining:
			return "the instance is shutting down"
		case ctx.Err() != nil:
			return "it is still starting, and another reload waits for it again" + inParentheses(s.Liveness.Cause)
		}
		select {
		case <-time.After(poolStartPoll):
		case <-ctx.Done():
		}
	}
}

func inParentheses(detail string) string {
	if detail == "" {
		return ""
	}
	return " (" + detail + ")"
}

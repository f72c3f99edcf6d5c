package server

import (
	"context"
	"fmt"
	"slices"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/program/admin/localdata"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/internal/workdir"
	"github.com/magne-actors/magne-actors/supervisor"
)

// changedStore keeps pools paused while the records of their queued jobs are still in the previous job store.
// Without those records, cancelled jobs would run and durable jobs would repeat their steps.
type changedStore struct {
	system *actors.System
	dir    string
	paused []string
}

// pauseForOldStore must be called before the System runs.
func (in *instance) pauseForOldStore(ctx context.Context) *changedStore {
	c := &changedStore{system: in.system, dir: workdir.Resolve(in.config.Broker.Embedded.Dir)}
	old, _ := localdata.Unused(in.config, c.dir)
	if old.Broker != "" || !in.config.HasStore() || in.options.Burst != nil { // a paused burst would never end
		return c
	}
	if open, _ := old.HasOpenRecords(ctx); !open || !localdata.IsNewStore(ctx, in.config.StoreURL().Reveal()) {
		return c
	}
	ended, cancel := context.WithCancel(ctx)
	cancel()
	for _, p := range in.options.Pools {
		if p.Store {
			_ = c.system.Pause(ended, p.Name) // there is no consumer to wait for
			c.paused = append(c.paused, p.Name)
		}
	}
	return c
}

// check resumes the pools once the records have been moved, and returns a warning until then.
func (c *changedStore) check(ctx context.Context) []supervisor.Warning {
	if len(c.paused) == 0 {
		return nil
	}
	old := localdata.In(c.dir)
	if open, err := old.HasOpenRecords(ctx); !open && err == nil {
		for _, pool := range c.paused {
			_ = c.system.Resume(ctx, pool) // it may have been removed, or be held for another reason
		}
		c.paused = nil
	}
	if !slices.ContainsFunc(c.system.Stats(), func(p actors.PoolStats) bool { return !p.Consuming && slices.Contains(c.paused, p.Pool) }) {
		return nil
	}
	return []supervisor.Warning{{
		Kind: warning.JobsLeftBehind, Name: "store",
		Cause:  fmt.Sprintf("The pools are paused, because the job store has changed and %s still has holds or the records of unfinished jobs.", old.Store),
		Remedy: fmt.Sprintf("Run `magne-actors migrate %s`, and the pools continue. `magne-actors resume POOL` runs the jobs without their records.", c.dir),
	}}
}

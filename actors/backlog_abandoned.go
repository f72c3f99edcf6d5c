package actors

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file deals with stored backlogs that no pool reads.

// abandonedAfter is how long a queue has had no pool with records when its backlog returns to the broker. It
// outlasts a restart.
const abandonedAfter = time.Minute

// findAbandoned notes since when each queue with a backlog has had no pool with records.
func (r *resumer) findAbandoned(backlogs map[string]map[string]int64, now time.Time) {
	since := map[string]time.Time{}
	for queue := range backlogs {
		if r.records.readsBacklog(queue) {
			continue
		}
		since[queue] = now
		if before := r.abandoned.Load(); before != nil {
			since[queue] = cmp.Or((*before)[queue], now)
		}
	}
	r.abandoned.Store(&since)
}

// readsBacklog reports whether a pool of the fleet may read the backlog of a queue.
func (j *jobStore) readsBacklog(queue string) bool {
	reads := func(p *pool) bool { return p.Store && p.Queue.Name == queue }
	return slices.ContainsFunc(j.system.pools.all(), reads) || j.system.fleet.member.MayHavePoolFor(queue)
}

// abandonedGroups returns the backlogs that are to return to their queues.
func (r *resumer) abandonedGroups() (groups []durable.DueGroup) {
	all := r.abandoned.Load()
	if all == nil {
		return nil
	}
	for queue, since := range *all {
		if time.Since(since) >= abandonedAfter && !r.records.readsBacklog(queue) {
			groups = append(groups, durable.DueGroup{Queue: queue, Kind: durable.KindBacklog})
		}
	}
	return groups
}

// backlogWarnings reports the stored jobs that cannot continue although the store is available.
func (j *jobStore) backlogWarnings() (all []supervisor.Warning) {
	for _, p := range j.system.pools.all() {
		if text := p.backlogError.Load(); text != nil {
			all = append(all, supervisor.Warning{
				Kind: warnStoreUnavailable, Name: p.Name, Cause: "It cannot read the jobs that wait for a limit from the job store: " + *text + ".",
				Remedy: "Run `magne-actors doctor`. The jobs are safe in the job store, and the pool keeps trying.",
			})
		}
	}
	for _, g := range j.resumer.abandonedGroups() {
		if problem, found := j.resumer.problems.Load(g.Queue); found && problem != "" {
			all = append(all, supervisor.Warning{
				Kind: warnJobsOverdue, Name: g.Queue,
				Cause:  fmt.Sprintf("Jobs wait in the job store for the queue %s, which has no pool with records, and they cannot return to it: %s.", g.Queue, problem),
				Remedy: "Start a pool for that queue, or delete the jobs with `magne-actors delayed cancel --queue " + g.Queue + "`.",
			})
		}
	}
	return all
}

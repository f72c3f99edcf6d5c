package waitingjobs

import (
	"cmp"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file deals with stored backlogs that no pool reads.

// abandonedAfter is how long a queue has had no pool with records when its backlog returns to the broker. It
// outlasts a restart.
const abandonedAfter = time.Minute

// findAbandoned notes since when each queue with a backlog has had no pool with records.
func (r *Resumer) findAbandoned(backlogs map[string]map[string]int64, now time.Time) {
	since := map[string]time.Time{}
	for queue := range backlogs {
		if r.instance.ReadsBacklog(queue) {
			continue
		}
		since[queue] = now
		if before := r.abandoned.Load(); before != nil {
			since[queue] = cmp.Or((*before)[queue], now)
		}
	}
	r.abandoned.Store(&since)
}

// abandonedGroups returns the backlogs that are to return to their queues.
func (r *Resumer) abandonedGroups() (groups []jobrecord.DueGroup) {
	all := r.abandoned.Load()
	if all == nil {
		return nil
	}
	for queue, since := range *all {
		if time.Since(since) >= abandonedAfter && !r.instance.ReadsBacklog(queue) {
			groups = append(groups, jobrecord.DueGroup{Queue: queue, Kind: jobrecord.KindBacklog})
		}
	}
	return groups
}

// BacklogWarnings reports the abandoned backlogs that cannot return to their queues.
func (r *Resumer) BacklogWarnings() (all []supervisor.Warning) {
	for _, g := range r.abandonedGroups() {
		if problem, found := r.problems.Load(g.Queue); found && problem != "" {
			all = append(all, supervisor.Warning{
				Kind: warning.JobsOverdue, Name: g.Queue,
				Cause:  fmt.Sprintf("Jobs wait in the job store for the queue %s, which has no pool with records, and they cannot return to it: %s.", g.Queue, problem),
				Remedy: "Start a pool for that queue, or delete the jobs with `magne-actors delayed cancel --queue " + g.Queue + "`.",
			})
		}
	}
	return all
}

package web

import (
	"context"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/control"
)

// This file counts the jobs of the Jobs view. A queued job may or may not have a record, and counts once.

// recordCounts are the numbers of records that match the filters. A map is nil if counting has failed.
type recordCounts struct {
	states  map[jobstore.State]int
	waiting map[string]jobrecord.WaitingRecords // by queue
}

// countRecords gives up after countTimeout, as it may with a text search in a large store. The list is useful
// without the counts.
func (p *Page) countRecords(ctx context.Context, filter jobstore.Filter) (c recordCounts) {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	c.states, _ = p.o.CountJobs(ctx, filter)
	if c.states[jobstore.Waiting] > 0 {
		c.waiting, _ = p.o.SplitWaiting(ctx, filter)
	} else if c.states != nil {
		c.waiting = map[string]jobrecord.WaitingRecords{}
	}
	return c
}

// of returns the number of records under a tab, and whether they were counted.
func (c recordCounts) of(t tab) (n int64, known bool) {
	if t.kind == "" {
		return int64(c.states[t.state]), c.states != nil
	}
	for _, kinds := range c.waiting {
		n += kinds[t.kind]
	}
	return n, c.waiting != nil
}

// isCapped reports whether the state may have more records than were counted.
func (c recordCounts) isCapped(state jobstore.State) bool {
	return c.states[state] >= jobstore.MaxCount
}

// unlisted counts the queued jobs that the broker has beyond those with a waiting record.
type unlisted struct {
	Queued  []unlistedQueue
	partial bool // the broker has not reported all lengths
}

type unlistedQueue struct {
	Queue, Pool string
	Jobs        int64
}

// of returns the number of unlisted jobs under a tab, and whether there may be more.
func (u *unlisted) of(t tab) (n int64, partial bool) {
	if t.kind != jobrecord.WaitingQueued {
		return 0, false
	}
	for _, q := range u.Queued {
		n += q.Jobs
	}
	return n, u.partial
}

// filtersOnlyByQueue reports whether the filter can be applied to the broker's counts.
func filtersOnlyByQueue(f jobstore.Filter) bool {
	return f == jobstore.Filter{State: f.State, Queue: f.Queue, After: f.After}
}

// countUnlisted subtracts the records from the broker's counts.
func countUnlisted(f *frame, filter jobstore.Filter, records recordCounts) (u unlisted) {
	if !filtersOnlyByQueue(filter) || records.waiting == nil {
		return u
	}
	only := filter.Queue
	var counter control.QueuedCounter
	for i := range f.Pools {
		counter.Pool(&f.Pools[i])
	}
	u.partial = counter.Total().Partial
	if only != "" {
		u.partial = counter.In(only).Partial
	}
	seen := map[string]bool{}
	for i := range f.Pools {
		pool := &f.Pools[i]
		n := counter.In(pool.Queue).Jobs - records.waiting[pool.Queue][jobrecord.WaitingQueued]
		if n > 0 && !seen[pool.Queue] && (only == "" || only == pool.Queue) {
			u.Queued = append(u.Queued, unlistedQueue{pool.Queue, pool.Pool, n})
		}
		seen[pool.Queue] = true
	}
	return u
}

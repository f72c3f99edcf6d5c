package web

import (
	"context"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/store"
)

// This file counts the jobs of the Jobs view. A queued or delayed job may or may not have a record, and counts once.

// recordCounts are the numbers of records that match the filters. A map is nil if counting has failed.
type recordCounts struct {
	states  map[store.State]int
	waiting map[string]durable.WaitingRecords // by queue
}

// countRecords gives up after countTimeout, as it may with a text search in a large store. The list is useful
// without the counts.
func (p *Page) countRecords(ctx context.Context, filter store.Filter) (c recordCounts) {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	c.states, _ = p.o.CountJobs(ctx, filter)
	if c.states[store.Waiting] > 0 {
		c.waiting, _ = p.o.SplitWaiting(ctx, filter)
	} else if c.states != nil {
		c.waiting = map[string]durable.WaitingRecords{}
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
func (c recordCounts) isCapped(state store.State) bool { return c.states[state] >= store.MaxCount }

// unlisted counts the jobs that the broker has beyond those with a waiting record.
type unlisted struct {
	Queued  []unlistedQueue
	Delayed int64

	queuedUnknown, delayedUnknown bool // the broker has not reported all lengths
}

type unlistedQueue struct {
	Queue, Pool string
	Jobs        int64
}

// of returns the number of unlisted jobs under a tab, and whether there may be more.
func (u *unlisted) of(t tab) (n int64, partial bool) {
	switch t.kind {
	case durable.WaitingQueued:
		for _, q := range u.Queued {
			n += q.Jobs
		}
		return n, u.queuedUnknown
	case durable.WaitingScheduled:
		return u.Delayed, u.delayedUnknown
	default:
		return 0, false
	}
}

// filtersOnlyByQueue reports whether the filter can be applied to the broker's counts.
func filtersOnlyByQueue(f store.Filter) bool {
	return f == store.Filter{State: f.State, Queue: f.Queue, After: f.After}
}

// includesDelayed reports whether the filter can be applied to the delay queues, which all queues share.
func includesDelayed(f store.Filter) bool { return filtersOnlyByQueue(f) && f.Queue == "" }

// countUnlisted subtracts the records from the broker's counts. delayed is the result of Page.prepareDelayed.
func (p *Page) countUnlisted(f *frame, filter store.Filter, records recordCounts, delayed *unlistedDelayed) (u unlisted) {
	if !filtersOnlyByQueue(filter) || records.waiting == nil {
		return u
	}
	u.countQueued(f, filter.Queue, records)
	if !includesDelayed(filter) || records.isCapped(store.Waiting) { // uncounted retries would appear as scheduled
		return u
	}
	u.delayedUnknown = f.queues == nil
	if f.Delayed == 0 {
		return u
	}
	if delayed == nil {
		delayed = &unlistedDelayed{jobs: max(f.Delayed-records.delayed(f.Pools), 0), at: time.Now()}
		p.lengths.unlisted.Store(delayed)
	}
	u.Delayed = delayed.jobs
	return u
}

func (u *unlisted) countQueued(f *frame, only string, records recordCounts) {
	var counter control.QueuedCounter
	for i := range f.Pools {
		counter.Pool(&f.Pools[i])
	}
	u.queuedUnknown = counter.Total().Partial
	if only != "" {
		u.queuedUnknown = counter.In(only).Partial
	}
	seen := map[string]bool{}
	for i := range f.Pools {
		pool := &f.Pools[i]
		n := counter.In(pool.Queue).Jobs - records.waiting[pool.Queue][durable.WaitingQueued]
		if n > 0 && !seen[pool.Queue] && (only == "" || only == pool.Queue) {
			u.Queued = append(u.Queued, unlistedQueue{pool.Queue, pool.Pool, n})
		}
		seen[pool.Queue] = true
	}
}

// delayed returns how many of the records belong to jobs that counts.Delayed includes.
func (c recordCounts) delayed(pools []control.PoolWork) (n int64) {
	for queue, kinds := range c.waiting {
		n += kinds[durable.WaitingRetrying] + kinds[durable.WaitingScheduled]
		if slices.ContainsFunc(pools, func(p control.PoolWork) bool { return p.Queue == queue }) {
			n += kinds[durable.WaitingThrottled]
		}
	}
	return n
}

// unlistedDelayed is the number of delayed jobs without a waiting record. Both parts of this difference must be
// read at the same time. Otherwise, retries that have just started would count as scheduled jobs.
type unlistedDelayed struct {
	jobs int64
	at   time.Time
}

// prepareDelayed returns the previous number if it is recent. Otherwise it renews the lengths in f, and returns nil.
func (p *Page) prepareDelayed(ctx context.Context, f *frame, filter store.Filter) *unlistedDelayed {
	if previous := p.lengths.unlisted.Load(); previous != nil && time.Since(previous.at) < p.o.Lengths.Fresh {
		return previous
	}
	if includesDelayed(filter) && f.Delayed > 0 && len(p.scanning) == 0 {
		f.counts = p.lengths.renew(ctx, f.Pools, f.counts)
	}
	return nil
}

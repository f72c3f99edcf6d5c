package actors

import (
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/waitingjobs"
	"github.com/magne-actors/magne-actors/internal/fleet"
)

// This file gives the pools the counts of their waiting jobs from the records. Unlike a pool's own counts,
// those survive a restart, and leave out the jobs that were cancelled or deleted.

// RecordCounts counts the waiting jobs of a queue on all instances, as of a few seconds ago.
type RecordCounts struct {
	Retries      int64     // retries that are not yet due
	NextRetry    time.Time // when the first of them is due
	Replacements int64     // jobs that wait for the end of the job that they replace
	// Backlog counts the jobs that wait in the store, by the name of their limit. It must not be changed.
	Backlog map[string]int64
	// OtherRetries counts this pool's retries that are not in Retries: those of steps, and of jobs without an id.
	OtherRetries int64
	// Exported is true on one of the queue's instances, which reports Retries as a metric. The sum of all
	// instances is then right.
	Exported bool
}

// recordCounts is the result of one count for a pool.
type recordCounts struct {
	waitingjobs.Counts
	exported  bool
	scheduled int64 // outcomes.scheduled before the count
}

// countedPools returns the pools with records, each with the function that gives it its next counts.
func countedPools(pools *poolList, member *fleet.Member) (all []waitingjobs.Pool) {
	for _, p := range pools.all() {
		if !p.Store {
			continue
		}
		scheduled := p.outcomes.scheduled.Load()
		all = append(all, waitingjobs.Pool{Queue: p.Queue.Name, Report: func(c *waitingjobs.Counts) {
			var next *recordCounts
			if c != nil {
				next = &recordCounts{*c, member.IsFirstFor(p.Queue.Name), scheduled}
			}
			p.outcomes.recorded.Store(next)
		}})
	}
	return all
}

// fillRecorded adds the last count to s, which has the pool's own counts. Retries that the pool has scheduled
// since then show immediately.
func (o *outcomes) fillRecorded(s *PoolStats, now time.Time) {
	c := o.recorded.Load()
	if c == nil {
		return
	}
	s.Records = &RecordCounts{Retries: c.Retries, NextRetry: c.NextRetry, Replacements: c.Replacements, Backlog: c.Backlog, Exported: c.exported}
	s.Records.OtherRetries = o.unrecorded.Read(now).Count
	if recent := min(s.Retrying, o.scheduled.Load()-c.scheduled); recent > c.Retries {
		s.Records.Retries = recent
		s.Records.NextRetry = s.NextRetry
	}
}

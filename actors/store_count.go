package actors

import (
	"cmp"
	"context"
	"maps"
	"time"

	"github.com/magne-actors/magne-actors/internal/durable"
)

// This file counts the waiting jobs from their records. Unlike a pool's own counts, those survive a restart,
// and leave out the jobs that were cancelled or deleted.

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

// countCost limits counting to one part in this many of the database's time.
const countCost = 100

// recordCounts is the result of one count for a pool.
type recordCounts struct {
	durable.Waiting
	backlog   map[string]int64
	exported  bool
	scheduled int64 // outcomes.scheduled before the count
}

// keepCounting counts until ctx ends. While that fails, the pools report their own counts.
func (j *jobStore) keepCounting(ctx context.Context) {
	var cursor durable.CountCursor
	var requested chan struct{}
	for ctx.Err() == nil {
		pause := storeCheckEvery
		if j.ID() != "" {
			began := time.Now()
			j.count(ctx, &cursor)
			pause = j.untilCount(min(countCost*time.Since(began), countAtLeastEvery), recordCountShift)
		}
		if requested != nil {
			close(requested)
			requested = nil
		}
		select {
		case <-time.After(pause):
		case requested = <-j.recounts:
		case <-ctx.Done():
		}
	}
}

// countNow blocks until the waiting jobs have been counted again. The next regular count may be a minute away.
func (j *jobStore) countNow(ctx context.Context) error {
	counted := make(chan struct{})
	select {
	case j.recounts <- counted:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case <-counted:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// The two counts run at different polls for due jobs, and not with the work of each full second. By default
// an sql.DB keeps only two idle connections, so a third concurrent query would open a new one each time.
const (
	recordCountShift    = resumeEvery
	suspendedCountShift = 2 * resumeEvery
)

// untilCount returns the time until the next regular count, unless an expensive count needs a longer pause.
func (j *jobStore) untilCount(pause, shift time.Duration) time.Duration {
	if pause > countEvery {
		return pause
	}
	return cmp.Or((j.untilPoll(countEvery)+shift)%countEvery, countEvery)
}

func (j *jobStore) count(ctx context.Context, cursor *durable.CountCursor) {
	scheduled := map[*pool]int64{}
	for _, p := range j.system.pools.all() {
		if p.Store {
			scheduled[p] = p.outcomes.scheduled.Load()
		}
	}
	backlogs, backlogErr := j.Runtime(durable.Access{}).CountBacklogs(ctx)
	j.resumer.findAbandoned(backlogs, time.Now())
	if len(scheduled) == 0 {
		return
	}
	counts, err := j.Runtime(durable.Access{}).CountWaiting(ctx, cursor)
	for p, n := range scheduled {
		var next *recordCounts
		if err == nil && backlogErr == nil {
			maps.DeleteFunc(backlogs[p.Queue.Name], func(_ string, n int64) bool { return n <= 0 })
			next = &recordCounts{counts[p.Queue.Name], backlogs[p.Queue.Name], j.system.fleet.member.IsFirstFor(p.Queue.Name), n}
		}
		p.outcomes.recorded.Store(next)
	}
}

// fillRecorded adds the last count to s, which has the pool's own counts. Retries that the pool has scheduled
// since then show immediately.
func (o *outcomes) fillRecorded(s *PoolStats, now time.Time) {
	c := o.recorded.Load()
	if c == nil {
		return
	}
	s.Records = &RecordCounts{Retries: c.Retries, NextRetry: c.NextRetry, Replacements: c.Replacements, Backlog: c.backlog, Exported: c.exported}
	s.Records.OtherRetries = o.unrecorded.Read(now).Count
	if recent := min(s.Retrying, o.scheduled.Load()-c.scheduled); recent > c.Retries {
		s.Records.Retries = recent
		s.Records.NextRetry = s.NextRetry
	}
}

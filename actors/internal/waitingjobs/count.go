package waitingjobs

import (
	"cmp"
	"context"
	"maps"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// This file counts the retries and backlogs of the pools with records.

const (
	// countCost limits counting to one part in this many of the database's time.
	countCost = 100
	// openCheckEvery is how often a Counter checks whether the store has been opened.
	openCheckEvery = 100 * time.Millisecond
)

// Counts has the waiting jobs of a queue on all instances.
type Counts struct {
	jobrecord.Waiting
	Backlog map[string]int64 // by the name of a limit; it must not be changed
}

// Pool is a pool with records that waits for the result of one count.
type Pool struct {
	Queue string
	// Report gets the counts of the queue, or nil if the count has failed. It must not block.
	Report func(*Counts)
}

// Counter counts the waiting jobs from their records.
type Counter struct {
	store    CounterStore
	pools    func() []Pool
	resumer  *Resumer
	recounts chan chan struct{} // CountNow sends; Run closes each request after its count
}

// NewCounter returns a Counter that calls pools before each count, and tells r which queues have a backlog.
func NewCounter(s CounterStore, pools func() []Pool, r *Resumer) *Counter {
	return &Counter{store: s, pools: pools, resumer: r, recounts: make(chan chan struct{})}
}

// Run counts regularly, and blocks until ctx ends. While counting fails, the pools report their own counts.
func (c *Counter) Run(ctx context.Context) {
	var cursor jobrecord.CountCursor
	var requested chan struct{}
	for ctx.Err() == nil {
		pause := openCheckEvery
		if c.store.ID() != "" {
			began := time.Now()
			c.count(ctx, &cursor)
			pause = untilCount(c.store.UntilPoll, min(countCost*time.Since(began), countAtLeastEvery), recordCountShift)
		}
		if requested != nil {
			close(requested)
			requested = nil
		}
		select {
		case <-time.After(pause):
		case requested = <-c.recounts:
		case <-ctx.Done():
		}
	}
}

// CountNow blocks until the waiting jobs have been counted again, or ctx ends. The next regular count may be
// a minute away.
func (c *Counter) CountNow(ctx context.Context) error {
	counted := make(chan struct{})
	select {
	case c.recounts <- counted:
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
func untilCount(untilPoll func(time.Duration) time.Duration, pause, shift time.Duration) time.Duration {
	if pause > countEvery {
		return pause
	}
	return cmp.Or((untilPoll(countEvery)+shift)%countEvery, countEvery)
}

func (c *Counter) count(ctx context.Context, cursor *jobrecord.CountCursor) {
	pools := c.pools()
	backlogs, backlogErr := c.store.CountBacklogs(ctx)
	c.resumer.findAbandoned(backlogs, time.Now())
	if len(pools) == 0 {
		return
	}
	waiting, err := c.store.CountWaiting(ctx, cursor)
	for _, p := range pools {
		var counts *Counts
		if err == nil && backlogErr == nil {
			maps.DeleteFunc(backlogs[p.Queue], func(_ string, n int64) bool { return n <= 0 })
			counts = &Counts{waiting[p.Queue], backlogs[p.Queue]}
		}
		p.Report(counts)
	}
}

package jobstore

import (
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// This file decides when the writer commits final outcomes.

const (
	// claimDelay is how long an outcome waits for the claim of the worker's next job.
	claimDelay = time.Millisecond
	// batchInterval is the time between two commits of outcomes that nobody waits for. Without it, a steady
	// stream of jobs costs an fsync for each, which also delays the fsyncs of the embedded broker.
	batchInterval = 5 * time.Millisecond
)

// SetUrgency applies to the next [Store.Finish] of the claim, on the same goroutine.
func (*Store) SetUrgency(c *Claim, u jobrecord.Urgency) {
	holdsUpAnother := c.job.Key != "" || c.job.Member.Parent != "" // the next job with that key, or the parent
	if u == jobrecord.Batched && holdsUpAnother {
		u = jobrecord.Immediate
	}
	c.urgency = u
}

// outcomeTiming describes the final outcomes that have been queued since the last commit began.
type outcomeTiming struct {
	mu         sync.Mutex
	queued     [jobrecord.Batched + 1]bool // by urgency
	lastCommit time.Time
}

// addOutcome holds the lock, so that the writer never sees an outcome without its urgency. It reports whether the
// outcome joins a commit that the writer is already waiting for.
func (q *writeQueue) addOutcome(c *change) (joins bool) {
	q.timing.mu.Lock()
	defer q.timing.mu.Unlock()
	q.outcomes.add(c)
	joins = c.urgency == jobrecord.Batched && q.timing.queued[c.urgency]
	q.timing.queued[c.urgency] = true
	return joins
}

func (t *outcomeTiming) beginCommit() {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.queued[:])
	t.lastCommit = time.Now()
}

func (t *outcomeTiming) sinceCommit() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Since(t.lastCommit)
}

// urgency returns the urgency of the next commit.
func (t *outcomeTiming) urgency() jobrecord.Urgency {
	t.mu.Lock()
	defer t.mu.Unlock()
	for u, queued := range t.queued {
		if queued {
			return jobrecord.Urgency(u)
		}
	}
	return jobrecord.Immediate // the last commit may have left some outcomes
}

// awaitClaim waits for the next change, or for claimDelay, if only outcomes are queued and a claim is expected.
func (s *Store) awaitClaim() {
	if s.onlyOutcomesLeft() && !s.queue.outcomes.empty() && s.queue.timing.urgency() == jobrecord.AfterClaim {
		s.awaitChange(claimDelay)
	}
}

// batchDelay returns how much longer the queued outcomes wait for others.
func (s *Store) batchDelay() time.Duration {
	if s.queue.timing.urgency() != jobrecord.Batched || s.waiters.exist() {
		return 0
	}
	return batchInterval - s.queue.timing.sinceCommit()
}

func (s *Store) awaitChange(limit time.Duration) {
	select {
	case <-s.queue.wake:
	case <-time.After(limit):
	}
}

package jobstore

import (
	"context"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// This file keeps a job with an early claim from starting after its cancellation or replacement has been answered.
// The request is written as for a running job. Its answer then waits until the job has started or has lost its claim.

const (
	// longestPipelineWait is how long a job can wait at a busy worker process: behind 48 others, each of which may
	// take 10 ms.
	longestPipelineWait = 500 * time.Millisecond
	// settleMargin allows for an instance that is short of CPU time, and for a small step of the database's clock.
	settleMargin = 250 * time.Millisecond
	// settledAfter is the age at which an early claim has been used or given up.
	settledAfter = jobrecord.EarlyClaimLife + longestPipelineWait + settleMargin
	// settlePoll is how often a waiting request reads its records.
	settlePoll = 10 * time.Millisecond
)

// settlement is the wait of one request. Reset it to the zero value after each write of the request.
type settlement struct{ began time.Time }

// settle takes records whose cancellation or replacement has been written. It reports whether none of their jobs can
// still start with an early claim. Otherwise it has waited a little, and the records must be read again.
func (s *Store) settle(ctx context.Context, wait *settlement, records []*row) (settled bool, err error) {
	if wait.began.IsZero() {
		wait.began = time.Now()
	}
	undone := make(chan struct{}, len(records))
	settled = true
	for _, r := range records {
		if r.State != Running || r.claim < firstEarlyClaim {
			continue
		}
		switch c := s.early.find(r.claim); {
		case c == nil: // both times are from the database's clock, so those of the instances do not matter
			settled = settled && time.UnixMilli(r.now).Sub(r.Started) >= settledAfter
		case c.phase.CompareAndSwap(phaseInPool, phaseTakenBack):
			s.Undo(c, func() { undone <- struct{}{} })
			settled = false
		case c.phase.Load() != phaseStarted:
			settled = false
		}
	}
	if settled || time.Since(wait.began) >= settledAfter { // the database's clock may have been set back
		return true, nil
	}
	select {
	case <-undone:
	case <-time.After(settlePoll):
	case <-ctx.Done():
	}
	return false, context.Cause(ctx)
}

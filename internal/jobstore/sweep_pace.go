package jobstore

import (
	"context"
	"sync/atomic"
	"time"
)

// This file decides how fast the sweep works: the size of its pages, and its pauses.

// sweepPace counts the rows that jobs have left during this sweep, and for which it has not yet changed others.
type sweepPace struct {
	recent  atomic.Int64 // since the sweep's last statement
	earlier atomic.Int64
}

func (p *sweepPace) reset() {
	p.recent.Store(0)
	p.earlier.Store(0)
}

func (p *sweepPace) behindBy() int { return int(p.recent.Load() + p.earlier.Load()) }

// takePage returns the size of the next page. The earlier rows at most double it, so that jobs do not wait
// for a huge page after a long scan.
func (p *sweepPace) takePage(usual, shrunk, keys int) int {
	recent := int(p.recent.Swap(0))
	earlier := int(p.earlier.Load())
	size := min(pageSize(usual, recent+min(earlier, recent), shrunk), keys)
	p.earlier.Store(int64(max(earlier+recent-size, 0)))
	return size
}

// rowsToSweep returns how many rows the sweep will have to change for these final outcomes.
func rowsToSweep(outcomes []*change) (rows int64) {
	for _, c := range outcomes {
		rows++
		if c.outcome.Next != "" { // noteNextSteps marks its record first
			rows++
		}
		if c.claim.job.Key != "" {
			rows++
		}
	}
	return rows
}

// pageSize returns how many rows the next statement changes. It adds one for each job that has finished
// since the last statement, so that the sweep keeps up with a busy store. Pages shrink after
// a failure, because records with many steps may take too long to delete together.
func pageSize(usual, finished, shrunk int) int {
	return max((usual+finished)>>shrunk, 1)
}

// timeOfUsualPage returns how long a statement would have taken with at most the usual rows. The pause depends
// only on that. Otherwise more jobs would finish after a larger page, and the pages would keep growing.
func timeOfUsualPage(took time.Duration, usual, rows int) time.Duration {
	return took * time.Duration(usual) / time.Duration(max(rows, usual))
}

// pauseScan pauses after a query that has found rows, of which some are likely to change. If most of them
// stay, such as those of sleeping jobs, it pauses even when the sweep is behind.
func (s *Store) pauseScan(ctx context.Context, took time.Duration, likely, found int) error {
	if 2*likely >= found {
		return s.pauseSweep(ctx, took)
	}
	s.pace.earlier.Add(s.pace.recent.Swap(0))
	return pause(ctx, took)
}

// pauseSweep pauses, unless the sweep has to catch up with the jobs that have finished since it began.
func (s *Store) pauseSweep(ctx context.Context, took time.Duration) error {
	if s.pace.behindBy() > scanRows {
		return ctx.Err()
	}
	return pause(ctx, took)
}

// pause leaves the database to the jobs after a statement that took this long.
func pause(ctx context.Context, took time.Duration) error {
	if took <= 0 {
		return ctx.Err()
	}
	select {
	case <-time.After(min(pauseFactor*took, time.Second)):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

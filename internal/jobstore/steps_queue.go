package jobstore

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
)

// This file decides when the values of steps and the suspended jobs are written. In PostgreSQL they have their own
// goroutine and connection, so that the claims of other jobs do not wait while their commit waits for the disk.

// stepQueue holds the writes of steps that wait for a commit.
type stepQueue struct {
	values     batchQueue[*stepValue]
	suspending batchQueue[*suspending]

	committing sync.Mutex    // held while a batch is written
	wake       chan struct{} // capacity 1; notify sends
	hasWriter  atomic.Bool   // keepWritingSteps is running

	mu        sync.Mutex
	unwritten map[string]int // the number of values that are queued or being written, by the key of their record
}

func (q *stepQueue) empty() bool { return q.values.empty() && q.suspending.empty() }

func (q *stepQueue) notify() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

func (q *stepQueue) countUnwritten(values []*stepValue, each int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, v := range values {
		q.unwritten[v.key] += each
		if q.unwritten[v.key] == 0 {
			delete(q.unwritten, v.key)
		}
	}
}

func (q *stepQueue) hasValuesOf(batch []*change) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.ContainsFunc(batch, func(c *change) bool { return q.unwritten[c.key] > 0 })
}

func (s *Store) queueValues(values ...*stepValue) {
	s.steps.countUnwritten(values, 1)
	s.steps.values.add(values...)
	s.notifyOfSteps()
}

func (s *Store) notifyOfSteps() {
	if s.writesStepsSeparately() {
		s.steps.notify()
	} else {
		s.queue.notify()
	}
}

// writesStepsSeparately is false during an outage, which must not end before flush has written the steps too.
func (s *Store) writesStepsSeparately() bool {
	return s.isPostgres() && s.steps.hasWriter.Load() && s.Outage() == nil
}

func (s *Store) keepWritingSteps(ctx context.Context) {
	s.steps.hasWriter.Store(true)
	defer s.steps.hasWriter.Store(false)
	for ctx.Err() == nil {
		if s.steps.empty() || !s.writesStepsSeparately() {
			select {
			case <-s.steps.wake:
			case <-ctx.Done():
			}
		} else if err := s.commitSteps(ctx); err != nil {
			s.fail(ctx, err)
		}
	}
}

// flushSteps writes one batch of steps, or leaves that to keepWritingSteps.
func (s *Store) flushSteps(ctx context.Context) error {
	switch {
	case s.steps.empty():
		return nil
	case s.writesStepsSeparately():
		s.steps.notify() // they may have been queued during an outage
		return nil
	}
	return s.commitSteps(ctx)
}

// commitSteps waits for the batch that is being written, and then writes one batch of values and one of suspended jobs.
func (s *Store) commitSteps(ctx context.Context) error {
	q := &s.steps
	q.committing.Lock()
	defer q.committing.Unlock()
	written, err := q.values.commit(func(batch []*stepValue) error { return s.writeValues(ctx, batch) })
	if err != nil {
		return err
	}
	q.countUnwritten(written, -1)
	for _, v := range written {
		v.done()
	}
	_, err = q.suspending.commit(func(batch []*suspending) error { return s.writeSuspended(ctx, batch) })
	return err
}

package jobstore

import (
	"context"
	"database/sql"

	"github.com/magne-actors/magne-actors/internal/database/sqlstate"
)

// This file decides which statements of an instance may run at the same time. No guarantee depends on it, because
// other instances write too.
//
// SQLite has one writer and only polls for its lock, so every write holds locks.writing. In PostgreSQL, the locks
// keep two statements that change the rows of many jobs from deadlocking.

type locks struct {
	// A write of many records holds both. A batch of changes locks its rows in the order of their keys, and holds
	// only one: finishing for the final outcomes in PostgreSQL, and otherwise writing.
	writing, finishing lock
	// otherRows is for the steps, suspended messages and backlog entries of many jobs.
	otherRows lock
	// singleJobs limits the concurrent statements for single jobs. database/sql gives a free connection to a random
	// waiter, so thousands of them would delay the batches and the renewal of leases.
	singleJobs lock
}

const (
	// usualConnections is assumed for a connection pool without a limit.
	usualConnections = 8
	// writerConnections are left for the batches and the renewal of leases.
	writerConnections = 2

	deadlockDetected = "40P01"
)

func newLocks(db *sql.DB) locks {
	return locks{
		writing:    make(lock, 1),
		finishing:  make(lock, 1),
		otherRows:  make(lock, 1),
		singleJobs: make(lock, singleJobLimit(db.Stats().MaxOpenConnections)),
	}
}

func singleJobLimit(connections int) int {
	if connections == 0 {
		connections = usualConnections
	}
	return max(connections-writerConnections, 1)
}

// lock is a semaphore for which a caller can stop waiting.
type lock chan struct{}

func (l lock) acquire(ctx context.Context) error {
	select {
	case l <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l lock) release() { <-l }

// write runs a statement that may change many records. Unless it is durable, its commit does not wait
// for the disk; for PostgreSQL the statement must then contain {unsynced}.
func (s *Store) write(ctx context.Context, durable bool, st statement) error {
	// In this order, claims go on while the statement waits for a commit of outcomes.
	return s.writeHolding(ctx, durable, st, s.finishing, s.writing)
}

// writeOtherRows is like write for a statement that changes no record.
func (s *Store) writeOtherRows(ctx context.Context, durable bool, st statement) error {
	if !s.isPostgres() {
		return s.write(ctx, durable, st)
	}
	return s.writeHolding(ctx, durable, st, s.otherRows)
}

// writeSingle is like write for a statement that changes only the rows of one job or key.
func (s *Store) writeSingle(ctx context.Context, durable bool, st statement) error {
	if !s.isPostgres() {
		return s.write(ctx, durable, st)
	}
	err := s.writeHolding(ctx, durable, st, s.singleJobs)
	if sqlstate.Is(err, deadlockDetected) { // with a batch that has several steps of this job; nothing was written
		return s.writeOtherRows(ctx, durable, st)
	}
	return err
}

type writeFunc func(ctx context.Context, durable bool, st statement) error

// singleOr returns the function that writes the rows of that many jobs.
func (s *Store) singleOr(many writeFunc, jobs int) writeFunc {
	if jobs == 1 {
		return s.writeSingle
	}
	return many
}

func (s *Store) writeHolding(ctx context.Context, durable bool, st statement, all ...lock) error {
	for _, l := range all {
		if err := l.acquire(ctx); err != nil {
			return err
		}
		defer l.release()
	}
	return s.writeLocked(ctx, s.db.QueryContext, durable, st)
}

// readSingle is like read for a statement that all starting jobs may run at once.
func (s *Store) readSingle(ctx context.Context, st statement) error {
	if s.isPostgres() {
		if err := s.singleJobs.acquire(ctx); err != nil {
			return err
		}
		defer s.singleJobs.release()
	}
	return s.read(ctx, st)
}

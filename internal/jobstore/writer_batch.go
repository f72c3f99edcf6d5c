package jobstore

import (
	"context"
	"database/sql"
	"slices"
)

// This file writes one batch of changes. Most jobs have only two: the claim that creates the record,
// and a final outcome. Short statements write those, and upsert does the rest.

// PostgreSQL gets updateOutcomes for this many outcomes, or for jobs with this many bytes of arguments. That statement
// costs less for each row than upsert, and does not store the arguments again. But it cannot be prepared: a plan that
// was made while the table was small would read the whole table for each row.
const largeBatch, largeArguments = 32, 16 << 10

func isLarge(batch []*change) bool {
	bytes := 0
	for _, c := range batch {
		bytes += len(c.claim.job.Args)
	}
	return len(batch) >= largeBatch || bytes >= largeArguments
}

// writeBatch writes either final outcomes or other changes, and notes in them what it has written. It
// is safe to repeat.
func (s *Store) writeBatch(ctx context.Context, batch []*change) error {
	d, err := s.dialectOf(ctx)
	if err != nil {
		return err
	}
	final := batch[0].outcome.State.Final()
	l := s.writing
	if final && d.postgres {
		l = s.finishing
	}
	if err := l.acquire(ctx); err != nil {
		return err
	}
	defer l.release()
	all := recordStatements()
	byKey := make(map[string]*change, len(batch))
	for _, c := range batch {
		c.written = false
		byKey[c.key] = c
	}
	write := func(b *batchStatement, send sender, applies func(*change) bool) error {
		changes := slices.DeleteFunc(slices.Clone(batch), func(c *change) bool { return !applies(c) })
		if len(changes) == 0 {
			return nil
		}
		st := b.with(d, changes)
		st.row = func(r *sql.Rows) error {
			var key string
			var flag, cancelled bool
			err := r.Scan(&key, &flag, &cancelled)
			if c := byKey[key]; c != nil {
				c.noteWritten(flag)
				c.cancelled = cancelled
			}
			return err
		}
		return s.writeLocked(ctx, send, final, st)
	}
	rest := &all.upsertFinal
	switch {
	case !final:
		rest = &all.upsertOthers
		err = write(&all.insertClaims, s.db.QueryPrepared, (*change).isFirstClaim)
		if err == nil {
			err = write(&all.undoClaims, s.db.QueryContext, func(c *change) bool { return c.undo })
		}
	case !d.postgres && !slices.ContainsFunc(batch, (*change).hasNoClaim): // a second statement would cost an fsync
		err = write(&all.upsertRunning, s.db.QueryPrepared, (*change).hasClaim)
	case d.postgres && isLarge(batch):
		err = write(&all.updateOutcomes, s.db.QueryContext, (*change).hasClaim)
	}
	if err != nil {
		return err
	}
	if err := write(rest, s.db.QueryPrepared, (*change).needsUpsert); err != nil {
		return err
	}
	return s.findWritten(ctx, batch)
}

func (c *change) hasClaim() bool   { return c.claim.id > noClaim }
func (c *change) hasNoClaim() bool { return !c.hasClaim() }

func (c *change) needsUpsert() bool { return !c.written && !c.undo && !c.isFirstClaim() }

// findWritten notes which of the changes that upsert has refused were written by an earlier statement, for example
// one whose answer was lost.
func (s *Store) findWritten(ctx context.Context, batch []*change) error {
	var keys []string
	refused := map[string]*change{}
	for _, c := range batch {
		if c.needsUpsert() && c.hasClaim() {
			keys = append(keys, c.key)
			refused[c.key] = c
		}
	}
	if len(keys) == 0 {
		return nil
	}
	// Store.read could wait for the lock that the caller holds.
	return s.query(ctx, s.db.QueryContext, statement{
		"SELECT " + recordStatements().listed + " FROM magne_job WHERE id {among}",
		[]any{encode(keys)},
		func(rows *sql.Rows) error {
			var r row
			err := s.scan(rows, &r)
			if c := refused[r.key]; c != nil && r.claim == c.claim.id && r.State == c.outcome.State {
				c.noteWritten(r.hasNextJob())
			}
			return err
		},
	})
}

// noteWritten takes the second column that the statement has returned for c.
func (c *change) noteWritten(flag bool) {
	c.written = true
	switch {
	case !c.isFirstClaim():
		c.hasNextJob = flag
	case flag: // the record of the queued job may have signals, which LoadForRun must read
		c.claim.version = 2
	}
}

func (c *change) isFirstClaim() bool { return c.outcome.State == Running && c.claim.version == 1 }

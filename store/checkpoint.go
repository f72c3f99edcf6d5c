package store

import (
	"context"
	"time"
)

// This file copies SQLite's write-ahead log into the database in the background while records are expiring.
// The store has then reached its full size, and each new or deleted record changes another page of the primary
// key. SQLite would copy all those pages during the commit of one job.

// checkpointEvery is the number of commits and swept rows between two checkpoints.
const checkpointEvery = 100

// checkpoints decides when a checkpoint is due. Its methods need Store.writing.
type checkpoints struct {
	sweptAt time.Time
	changes int
	due     chan struct{} // capacity 1; noteCommit sends
}

func (c *checkpoints) noteSweep(rows int) {
	c.sweptAt = time.Now()
	c.changes += rows
}

func (c *checkpoints) noteCommit() {
	if time.Since(c.sweptAt) > 2*busyInterval {
		return
	}
	c.changes++
	if c.changes < checkpointEvery {
		return
	}
	c.changes = 0
	select {
	case c.due <- struct{}{}:
	default:
	}
}

func (s *Store) keepCheckpointing(ctx context.Context) {
	for {
		select {
		case <-s.checkpoints.due:
			_ = s.read(ctx, statement{sql: "PRAGMA wal_checkpoint(PASSIVE)"}) // after an error, a commit does it
		case <-ctx.Done():
			return
		}
	}
}

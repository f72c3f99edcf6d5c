package jobstore

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// This file remembers which requests have been answered, for Options.Keep. A request names only an id. After the
// answer, its sender may give that id to another job, which a redelivered copy of the request must not change.
//
// A request first reads its records, then calls isAnswered, and then writes only to what it has read. So it never
// changes a job that was sent after an answer.

func answeredKey(r jobrecord.Request) string { return "request:" + r.Key }

// isAnswered reports whether another copy of the request in ctx has been answered. For a first delivery, only an
// answer since it was sent counts, because a sender may have used the same message id before.
func (s *Store) isAnswered(ctx context.Context) (answered bool, err error) {
	r, ok := jobrecord.RequestOf(ctx)
	if !ok {
		return false, nil
	}
	within := time.Since(r.SentBy)
	if r.Redelivered {
		within = longestDelay
	}
	err = twice(func() error {
		return s.readSingle(ctx, statement{
			"SELECT 1 FROM magne_key WHERE key = $1 AND updated + 0 > {now} - CAST($2 AS BIGINT)",
			[]any{answeredKey(r), within.Milliseconds()},
			func(*sql.Rows) error { answered = true; return nil },
		})
	})
	return answered, err
}

// NoteAnswered notes that a request has been carried out. Call it before the reply is sent. It blocks until the
// database has answered or ctx ends.
func (s *Store) NoteAnswered(ctx context.Context, r jobrecord.Request) error {
	err := twice(func() error {
		return s.writeSingle(ctx, false, statement{
			sql: `INSERT INTO magne_key (key, job, claim, covered, updated) SELECT CAST($1 AS TEXT), '', 0, 0, {now} WHERE {unsynced}
			ON CONFLICT (key) DO UPDATE SET updated = excluded.updated`,
			args: []any{answeredKey(r)},
		})
	})
	if err != nil {
		return fmt.Errorf("store: the request has been carried out, but that could not be noted: %w", err)
	}
	return nil
}

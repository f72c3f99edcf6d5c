package jobstore

import (
	"context"
	"database/sql"
	"fmt"
	"time"
)

// This file changes rows in small pages with pauses between them, so that jobs never wait long for the sweep.

const (
	// These are the rows that one statement changes in an idle store. In SQLite, jobs wait for each statement.
	postgresPage, sqlitePage = 100, 20
	// pauseFactor is how much longer than a statement the pause after it is.
	pauseFactor = 2
	// longLog is half of the pages in SQLite's log at which a commit runs a checkpoint.
	longLog = 500
)

// changeInPages changes the rows with these keys that meet the condition.
func (s *Store) changeInPages(ctx context.Context, sc *scan, c *cursor, keys []string) (changed int, err error) {
	d, err := s.dialectOf(ctx)
	if err != nil {
		return 0, err
	}
	usual := sqlitePage
	writePage := s.writeSQLitePage
	if d.postgres {
		usual = postgresPage
		writePage = s.writePostgresPage
	}
	// CASE keeps the planners from choosing an index for the condition.
	where := fmt.Sprintf(" WHERE %s {among} AND (CASE WHEN %s THEN 1 END) = 1 AND {unsynced}", sc.key, sc.condition)
	st := statement{
		sql: sc.change + where + " RETURNING 1",
		row: func(*sql.Rows) error { changed++; return nil },
	}
	for len(keys) > 0 {
		page := keys[:s.pace.takePage(usual, c.shrunk, len(keys))]
		keys = keys[len(page):]
		st.args = []any{encode(page)}
		var took time.Duration
		if sc.withSteps {
			_, err = writePage(ctx, sc, statement{sql: "DELETE FROM magne_step WHERE job IN (SELECT id FROM magne_job" + where + ")", args: st.args})
		}
		if err == nil {
			took, err = writePage(ctx, sc, st)
		}
		if err != nil {
			c.shrunk = min(c.shrunk+2, 10)
			return changed, err
		}
		c.shrunk = max(c.shrunk-1, 0)
		if err := s.pauseSweep(ctx, timeOfUsualPage(took, usual, len(page))); err != nil {
			return changed, err
		}
	}
	return changed, nil
}

// writePostgresPage runs a statement beside the writer, which does not need these rows, and returns its duration.
func (s *Store) writePostgresPage(ctx context.Context, _ *scan, st statement) (time.Duration, error) {
	began := time.Now()
	err := s.writeLocked(ctx, s.db.QueryContext, false, st)
	return time.Since(began), err
}

// writeSQLitePage runs a statement, and returns how long it has kept the writer waiting. The other
// statements only save time, so their errors are ignored.
func (s *Store) writeSQLitePage(ctx context.Context, sc *scan, st statement) (time.Duration, error) {
	// The keys are spread over the whole index, so most of their pages have to be read from the file.
	_ = s.poll(ctx, statement{sql: fmt.Sprintf("SELECT count(*) FROM %s WHERE %s {among}", sc.table, sc.key), args: st.args})
	if err := s.writing.acquire(ctx); err != nil {
		return 0, err
	}
	defer s.writing.release()
	began := time.Now()
	err := s.writeLocked(ctx, s.db.QueryContext, false, st)
	// Otherwise the commit of a job would copy the changed pages from the log into the database. The lock keeps out
	// sessionLog.prepare, during which a part of the log reads as zeros. A checkpoint would copy those.
	if err == nil && !s.session.log.mayHaveGap() && s.logPages(ctx) >= longLog {
		_ = s.query(ctx, s.db.QueryContext, statement{sql: "PRAGMA wal_checkpoint(PASSIVE)"})
	}
	return time.Since(began), err
}

// logPages returns the length of SQLite's log, or 0 if that is unknown. A checkpoint costs three fsyncs, so skipping
// it for a short log saves 30 % of the sweep's CPU time. Before SQLite 3.51, NOOP means PASSIVE. The caller must
// hold s.writing.
func (s *Store) logPages(ctx context.Context) (pages int) {
	var busy, copied int
	_ = s.query(ctx, s.db.QueryContext, statement{sql: "PRAGMA wal_checkpoint(NOOP)", row: func(r *sql.Rows) error { return r.Scan(&busy, &pages, &copied) }})
	return pages
}

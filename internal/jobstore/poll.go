package jobstore

import (
	"context"
	"database/sql"
	"sync"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/align"
	"github.com/magne-actors/magne-actors/internal/database/pooler"
)

// This file times and runs the queries that an instance repeats even while it is idle.

// UntilPoll returns the time until the next poll with that interval. The polls of a Store coincide, so that
// the process wakes up once for all of them. Those of different instances reach PostgreSQL at different times.
func (s *Store) UntilPoll(interval time.Duration) time.Duration {
	now := time.Now()
	if d := s.dialect.Load(); d == nil || d.postgres {
		now = now.Add(s.pollOffset)
	}
	return align.Until(now, interval)
}

// poll is like read for a query that is repeated regularly, and whose text has only a few variants. Once Run
// has been called, SQLite keeps it prepared, which saves half to four fifths of its CPU time.
func (s *Store) poll(ctx context.Context, st statement) error {
	limited, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	if rows := s.queryPrepared(limited, st); rows != nil {
		return s.noteDamage(scanAll(rows, st))
	}
	return s.read(limited, st)
}

// pollRow is like poll for a query that looks up at most one row by an index. That is too short to need
// interrupting, for which database/sql and the driver would each start a goroutine.
func (s *Store) pollRow(ctx context.Context, st statement) error {
	if ctx.Err() == nil {
		if rows := s.queryPrepared(context.WithoutCancel(ctx), st); rows != nil {
			return s.noteDamage(scanAll(rows, st))
		}
	}
	return s.read(ctx, st)
}

// queryPrepared returns nil if the caller must use read instead. That includes all errors, because the
// connection may still lack the busy timeout that read sets.
func (s *Store) queryPrepared(ctx context.Context, st statement) *pooler.Rows {
	d := s.dialect.Load()
	if d == nil || d.postgres || d.exclusive || !s.db.HasSpareConnection() {
		return nil
	}
	prepared := s.polls.get(st.sql, func() (*sql.Stmt, error) { return s.db.PrepareContext(ctx, d.text(st)) })
	if prepared == nil {
		return nil
	}
	rows, err := pooler.PlainRows(prepared.QueryContext(ctx, d.arguments(st)...))
	if err != nil {
		return nil
	}
	return rows
}

// preparedPolls holds prepared statements until the database is closed. Closing one earlier would wait for
// any other query on its connections, without a time limit.
type preparedPolls struct {
	enabled atomic.Bool // set by Run, so that a short-lived Store leaves no statements behind
	bySQL   sync.Map    // the *sql.Stmt is nil while it is being prepared
}

// get returns the statement for a query, or nil if there is none yet.
func (p *preparedPolls) get(query string, prepare func() (*sql.Stmt, error)) *sql.Stmt {
	if !p.enabled.Load() {
		return nil
	}
	if st, found := p.bySQL.LoadOrStore(query, (*sql.Stmt)(nil)); found {
		return st.(*sql.Stmt)
	}
	st, err := prepare()
	if err != nil {
		p.bySQL.Delete(query)
		return nil
	}
	p.bySQL.Store(query, st)
	return st
}

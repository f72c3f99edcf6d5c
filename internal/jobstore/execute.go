package jobstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/magne-actors/magne-actors/internal/database/pooler"
	"github.com/magne-actors/magne-actors/internal/database/sqlstate"
)

// This file runs statements. session.go has the connection on which SQLite's writes run.

// statement is an SQL statement with the placeholders of a dialect.
type statement struct {
	sql  string
	args []any
	row  func(*sql.Rows) error // called for each row of the result; may be nil
}

// sender sends the text of a statement to the database.
type sender func(ctx context.Context, text string, args ...any) (*pooler.Rows, error)

func (s *Store) query(ctx context.Context, send sender, st statement) error {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	d, err := s.dialectOf(ctx)
	if err != nil {
		return err
	}
	rows, err := send(ctx, d.text(st), d.arguments(st)...)
	if err != nil {
		return queryError(ctx, s.noteDamage(err))
	}
	return s.noteDamage(scanAll(rows, st))
}

// queryError prefers the error of ctx, because each driver reports a timeout in its own way.
func queryError(ctx context.Context, err error) error {
	if errors.Is(err, pooler.ErrNoConnection) || sqlstate.Is(err, sqlstate.TooManyConnections) {
		return err
	}
	return cmp.Or(ctx.Err(), err)
}

// scanAll passes the rows to the statement, and closes them.
func scanAll(rows *pooler.Rows, st statement) error {
	defer func() { _ = rows.Close() }()
	for rows.Next() {
		if st.row != nil {
			if err := st.row(rows.Rows); err != nil {
				return err
			}
		}
	}
	return rows.Close()
}

func (s *Store) read(ctx context.Context, st statement) error {
	if d := s.dialect.Load(); d != nil && d.exclusive { // SQLite only polls for its lock, and misses the gaps between writes
		if err := s.writing.acquire(ctx); err != nil {
			return err
		}
		defer s.writing.release()
	}
	return s.query(ctx, s.db.QueryContext, st)
}

// writeTogether commits several statements durably, either all or none. Each must use all arguments, and none may
// depend on the changes of another. PostgreSQL gets them as one statement, so that an instance that hangs
// between them holds no locks.
func (s *Store) writeTogether(ctx context.Context, statements []string, args ...any) error {
	if s.dialect.Load().postgres {
		var parts []string
		for i, text := range statements {
			parts = append(parts, fmt.Sprintf("part%d AS (%s)", i, text))
		}
		return s.read(ctx, statement{sql: "WITH " + strings.Join(parts, ", ") + " SELECT 1 WHERE " + planAgain + " AND " + raiseSynchronousCommit, args: args})
	}
	if err := s.writing.acquire(ctx); err != nil {
		return err
	}
	defer s.writing.release()
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	err := s.session.transact(ctx, s.db, s.dialect.Load().synchronous, func(tx *sql.Tx) error {
		send := func(ctx context.Context, text string, args ...any) (*pooler.Rows, error) {
			return pooler.PlainRows(tx.QueryContext(ctx, text, args...))
		}
		for _, text := range statements {
			if err := s.query(ctx, send, statement{sql: text, args: args}); err != nil {
				return err
			}
		}
		return nil
	})
	err = s.session.log.note(err, true)
	if err != nil || s.session.isDue() {
		s.session.close(ctx)
	}
	return cmp.Or(s.CheckFile(ctx), s.noteDamage(err))
}

// writeLocked is like write, but takes no lock. For SQLite the caller must hold Store.writing. For
// PostgreSQL, send runs the statement.
func (s *Store) writeLocked(ctx context.Context, send sender, durable bool, st statement) error {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	d, err := s.dialectOf(ctx)
	if err != nil {
		return err
	}
	if d.postgres {
		if durable {
			st.sql = synced(st.sql)
		}
		return s.query(ctx, send, st)
	}
	err = s.noteDamage(s.session.write(ctx, s.db, d, durable, st))
	err = s.session.log.note(err, durable)
	if err != nil || s.session.isDue() {
		s.session.close(ctx)
	}
	if durable {
		return cmp.Or(s.CheckFile(ctx), err)
	}
	return err
}

// twice calls f again if it fails, so that a deadlock or a stale connection is not an outage.
func twice(f func() error) error {
	err := f()
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		err = f()
	}
	return err
}

// now returns the time by the database's clock, in Unix milliseconds.
func (s *Store) now(ctx context.Context) (now int64, err error) {
	err = s.pollRow(ctx, statement{sql: "SELECT {now}", row: func(r *sql.Rows) error { return r.Scan(&now) }})
	return now, err
}

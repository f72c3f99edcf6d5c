package jobstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/database/pooler"
)

// This file keeps one connection to SQLite for all writes. Its statements stay prepared, and its cache
// stays valid, whereas each write of another connection would empty the cache.

const (
	// sessionLife is how long the connection is kept from the program's other users of the database.
	sessionLife = time.Second
	// smallPool is the size of a connection pool that has none to spare.
	smallPool = 3
	// normal is the value of PRAGMA synchronous at which a commit does not wait for the disk.
	normal = 1
)

// ownFile is implemented by the driver of an SQLite database that the package database has opened.
type ownFile interface {
	CheckFile(ctx context.Context) error
	LimitGrowth(ctx context.Context, conn *sql.Conn) (limited bool, err error)
}

// session is the connection for writes. The zero value has none.
type session struct {
	keep bool // it may stay open after a statement, because Run will close it
	log  sessionLog

	conn     *sql.Conn
	ends     time.Time
	prepared map[statementKey]*sql.Stmt
	usual    int  // the connection's own value of PRAGMA synchronous; see dialect.synchronous
	lowered  bool // it has the value normal instead
	limited  bool // LimitGrowth has set a limit on it
}

// statementKey has all that dialect.text depends on, so that a write need not build that text again.
type statementKey struct {
	sql       string
	arguments int
}

// open takes a connection if necessary, and sets whether its commits wait for the disk.
func (c *session) open(ctx context.Context, db *pooler.DB, usual int, durable bool) error {
	if c.conn == nil {
		conn, err := db.Conn(ctx)
		if err != nil {
			return err
		}
		*c = session{keep: c.keep, log: c.log, conn: conn, prepared: map[statementKey]*sql.Stmt{}, usual: usual}
		size := db.Stats().MaxOpenConnections
		hasSpareConnections := size == 0 || size > smallPool
		if c.keep && hasSpareConnections {
			c.ends = time.Now().Add(sessionLife)
		}
	}
	if usual > normal {
		if err := c.log.prepare(ctx, c.conn); err != nil {
			return err
		}
	}
	if file, ok := db.Driver().(ownFile); ok {
		limited, err := file.LimitGrowth(ctx, c.conn)
		c.limited = c.limited || limited
		if err != nil {
			return err
		}
	}
	return c.lower(ctx, !durable && usual > normal)
}

// lower sets PRAGMA synchronous, which takes no lock and so needs no time limit.
func (c *session) lower(ctx context.Context, lowered bool) error {
	if lowered == c.lowered {
		return nil
	}
	value := c.usual
	if lowered {
		value = normal
	}
	c.lowered = true // after an error, close restores the value
	_, err := c.conn.ExecContext(context.WithoutCancel(ctx), fmt.Sprint("PRAGMA synchronous = ", value))
	if err == nil {
		c.lowered = lowered
	}
	return err
}

// write runs a statement in a transaction of its own.
func (c *session) write(ctx context.Context, db *pooler.DB, d *dialect, durable bool, st statement) error {
	if err := c.open(ctx, db, d.synchronous, durable); err != nil {
		return queryError(ctx, err)
	}
	rows, err := pooler.PlainRows(c.query(ctx, d, st))
	if err != nil {
		return queryError(ctx, err)
	}
	return scanAll(rows, st)
}

func (c *session) query(ctx context.Context, d *dialect, st statement) (*sql.Rows, error) {
	key := statementKey{st.sql, len(st.args)}
	prepared := c.prepared[key]
	if prepared == nil {
		var err error
		if prepared, err = c.conn.PrepareContext(ctx, d.text(st)); err != nil {
			return nil, err
		}
		c.prepared[key] = prepared
	}
	return prepared.QueryContext(ctx, d.arguments(st)...)
}

// transact runs write in a durable transaction.
func (c *session) transact(ctx context.Context, db *pooler.DB, usual int, write func(*sql.Tx) error) error {
	if err := c.open(ctx, db, usual, true); err != nil {
		return err
	}
	tx, err := c.conn.BeginTx(context.WithoutCancel(ctx), nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after the commit
	if err := write(tx); err != nil {
		return err
	}
	return tx.Commit()
}

func (c *session) isDue() bool { return !time.Now().Before(c.ends) }

// close returns the connection to its pool as it was, or else discards it.
func (c *session) close(ctx context.Context) {
	if !c.keep {
		c.log.watcher.Close()
	}
	if c.conn == nil {
		return
	}
	for _, st := range c.prepared {
		_ = st.Close() // it can only repeat the statement's last error
	}
	if c.limited || c.lower(ctx, false) != nil {
		_ = c.conn.Raw(func(any) error { return driver.ErrBadConn })
	}
	_ = c.conn.Close() // it fails if the connection was discarded
	*c = session{keep: c.keep, log: c.log}
}

// keepSession says whether the session may stay open between writes, and closes it if its time is up.
func (s *Store) keepSession(ctx context.Context, keep bool) {
	if d := s.dialect.Load(); d != nil && d.postgres {
		return
	}
	s.writing <- struct{}{}
	defer s.writing.release()
	s.session.keep = keep
	if !keep || s.session.isDue() {
		s.session.close(ctx)
	}
}

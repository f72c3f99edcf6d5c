package pooler

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"sync/atomic"
)

// This file gives each statement a connection, and overrides the defaults that would make it fail.

// ErrNoConnection is wrapped by the error of a statement whose time ran out while it waited for a
// connection from a Go program's own pool.
var ErrNoConnection = errors.New("no connection of the *sql.DB became available")

// overrides says which defaults of the database are overridden. A field stays true once it is, because
// the connections of one pool may have different defaults.
type overrides struct{ isolation, busyTimeout atomic.Bool }

// Serializes is an expression for PostgreSQL that is true if the default isolation level is stricter
// than read committed.
const Serializes = "current_setting('default_transaction_isolation') IN ('repeatable read', 'serializable')"

// UseReadCommitted makes each further statement run in a transaction at that isolation level. At a
// stricter one, our statements would abort each other and the application's transactions. A setting of
// the session would not work behind a pooler, and would affect the other users of the connection.
func (db *DB) UseReadCommitted() { db.overrides.isolation.Store(true) }

// CheckIsolation calls UseReadCommitted if the default of the PostgreSQL database requires it.
func (db *DB) CheckIsolation(ctx context.Context) error {
	var serializes bool
	err := db.QueryRowContext(ctx, "SELECT "+Serializes).Scan(&serializes)
	if serializes {
		db.UseReadCommitted()
	}
	return err
}

// UseBusyTimeout makes each further statement wait for the locks of an SQLite database.
func (db *DB) UseBusyTimeout() {
	if !db.isConfigured() {
		db.overrides.busyTimeout.Store(true)
	}
}

// Configured is implemented by the driver.Driver of a pool that magne-actors has opened for itself.
type Configured interface{ Configured() }

func (db *DB) isConfigured() bool {
	_, ok := db.Driver().(Configured)
	return ok
}

// HasSpareConnection reports whether a statement can do without a time limit for getting a connection. That
// is never so if an application has limited the pool, because it may take the last connection and keep it.
func (db *DB) HasSpareConnection() bool {
	stats := db.Stats()
	if stats.MaxOpenConnections == 0 {
		return true
	}
	return db.isConfigured() && stats.InUse < stats.MaxOpenConnections
}

// Conn is like the method of sql.DB.
func (db *DB) Conn(ctx context.Context) (*sql.Conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	conn, err := db.acquire(ctx)
	if errors.Is(err, context.DeadlineExceeded) && !db.isConfigured() {
		return nil, fmt.Errorf("%w: %w", ErrNoConnection, err)
	}
	if err != nil || !db.overrides.busyTimeout.Load() {
		return conn, err
	}
	if err := ensureBusyTimeout(ctx, conn); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// ensureBusyTimeout sets a busy timeout if conn has none. The connection keeps it, because our writes
// would otherwise make the application's statements fail.
func ensureBusyTimeout(ctx context.Context, conn *sql.Conn) error {
	var timeout int
	err := conn.QueryRowContext(ctx, "PRAGMA busy_timeout").Scan(&timeout)
	if err == nil && timeout == 0 {
		_, err = conn.ExecContext(ctx, "PRAGMA busy_timeout = 5000")
	}
	return err
}

// executor is an sql.Conn or an sql.Tx.
type executor interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// execution holds the connection of one statement, and its transaction if it needs one.
type execution struct {
	conn *sql.Conn
	tx   *sql.Tx
}

// start calls send with a connection. If that succeeds, the caller must finish the execution. Like
// sql.DB, it tries another connection if the driver reports that nothing was sent.
func (db *DB) start(ctx context.Context, send func(executor) error) (execution, error) {
	for stale := db.Stats().Idle; ; stale-- {
		conn, err := db.Conn(ctx)
		if err != nil {
			return execution{}, err
		}
		e := execution{conn: conn}
		if db.overrides.isolation.Load() {
			err = e.sendInTransaction(ctx, send)
		} else {
			err = send(conn)
		}
		if err == nil {
			return e, nil
		}
		err = e.finish(err)
		if stale < 0 || !errors.Is(err, driver.ErrBadConn) {
			return execution{}, err
		}
	}
}

func (e *execution) sendInTransaction(ctx context.Context, send func(executor) error) (err error) {
	if e.tx, err = e.conn.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted}); err != nil {
		return err
	}
	// An instance that hangs before the commit must not keep its locks.
	if _, err := e.tx.ExecContext(ctx, "SET LOCAL idle_in_transaction_session_timeout = '5s'"); err != nil {
		return err
	}
	return send(e.tx)
}

// finish commits the statement unless it has failed with err, and returns the connection to its pool.
func (e *execution) finish(err error) error {
	switch {
	case e.tx == nil:
	case err == nil:
		err = e.tx.Commit()
	default:
		_ = e.tx.Rollback() // if that fails, the connection is discarded
	}
	if e.conn != nil {
		_ = e.conn.Close() // it fails if the connection was discarded
	}
	*e = execution{}
	return err
}

// Rows is the result of a query. The statement has succeeded only if Close returns nil.
type Rows struct {
	*sql.Rows
	execution execution
}

// PlainRows converts the result of a query on a connection or transaction that the caller holds.
func PlainRows(rows *sql.Rows, err error) (*Rows, error) { return &Rows{Rows: rows}, err }

// Close ends the statement. It may be called more than once.
func (r *Rows) Close() error { return r.execution.finish(cmp.Or(r.Err(), r.Rows.Close())) }

func (db *DB) query(ctx context.Context, query string, args []any) (*Rows, error) {
	var rows *sql.Rows
	e, err := db.start(ctx, func(to executor) (err error) {
		rows, err = to.QueryContext(ctx, query, args...)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &Rows{rows, e}, nil
}

package lifecycle

import (
	"context"
	"database/sql/driver"
	"net"
	"strings"
	"sync/atomic"
	"time"
)

// elapse lets time pass as a part of the sequence.
func elapse(d time.Duration) {
	if d > 0 {
		<-time.After(d)
	}
}

// slowConn delays what the broker sends.
type slowConn struct {
	net.Conn
	latency time.Duration
}

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	elapse(c.latency)
	return n, err
}

// slowDatabase delays each query.
type slowDatabase struct {
	driver.Connector
	latency time.Duration
	shared  bool          // by several instances
	stall   *atomic.Int64 // a further delay in nanoseconds, which a test can change
	late    *atomic.Int64 // by how many nanoseconds the answer to the next batch of first claims is late
}

func (d slowDatabase) Connect(ctx context.Context) (driver.Conn, error) {
	c, err := d.Connector.Connect(ctx)
	return &slowSession{Conn: c, slowDatabase: d}, err
}

type slowSession struct {
	driver.Conn
	slowDatabase
}

// BeginTx has the latency of the whole transaction if the database is shared. Another instance waits for SQLite's
// lock in real time, and virtual time cannot pass meanwhile.
func (s *slowSession) BeginTx(ctx context.Context, o driver.TxOptions) (driver.Tx, error) {
	latency := s.latency
	if s.shared {
		elapse(latency)
	}
	tx, err := s.Conn.(driver.ConnBeginTx).BeginTx(context.WithoutCancel(ctx), o)
	if err != nil || !s.shared {
		return tx, err
	}
	s.latency = 0
	return transaction{tx, func() { s.latency = latency }}, nil
}

type transaction struct {
	driver.Tx
	ended func()
}

func (t transaction) Commit() error {
	defer t.ended()
	return t.Tx.Commit()
}

func (t transaction) Rollback() error {
	defer t.ended()
	return t.Tx.Rollback()
}

func (s *slowSession) Prepare(query string) (driver.Stmt, error) {
	st, err := s.Conn.Prepare(query)
	if strings.Contains(query, "magne_meta") { // the schema is checked under a mutex, which would stop virtual time
		return st, err
	}
	return slowStatement{st, s, strings.Contains(query, "j.claim < -1 AND j.version = 1")}, err
}

type slowStatement struct {
	driver.Stmt
	session *slowSession
	claims  bool // it writes first claims
}

func (s slowStatement) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	elapse(s.session.latency + time.Duration(s.session.stall.Load()))
	rows, err := s.Stmt.(driver.StmtQueryContext).QueryContext(context.WithoutCancel(ctx), args)
	if err != nil || !s.claims {
		return rows, err
	}
	return lateRows{rows, time.Duration(s.session.late.Swap(0))}, nil
}

// lateRows delays the answer to a statement that has been committed.
type lateRows struct {
	driver.Rows
	by time.Duration
}

func (r lateRows) Close() error {
	defer elapse(r.by)
	return r.Rows.Close()
}

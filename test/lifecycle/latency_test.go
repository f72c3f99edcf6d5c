package lifecycle

import (
	"context"
	"database/sql/driver"
	"net"
	"strings"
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
}

func (d slowDatabase) Connect(ctx context.Context) (driver.Conn, error) {
	c, err := d.Connector.Connect(ctx)
	return slowSession{c, d.latency}, err
}

type slowSession struct {
	driver.Conn
	latency time.Duration
}

func (s slowSession) Prepare(query string) (driver.Stmt, error) {
	st, err := s.Conn.Prepare(query)
	if strings.Contains(query, "magne_meta") { // the schema is checked under a mutex, which would stop virtual time
		return st, err
	}
	return slowStatement{st, s.latency}, err
}

type slowStatement struct {
	driver.Stmt
	latency time.Duration
}

func (s slowStatement) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	elapse(s.latency)
	return s.Stmt.(driver.StmtQueryContext).QueryContext(context.WithoutCancel(ctx), args)
}

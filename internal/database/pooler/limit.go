package pooler

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/internal/database/sqlstate"
)

// This file lets statements share the pool's open connections while PostgreSQL refuses further ones. It does not
// use SetMaxOpenConns, which can close working connections, and would change a Go program's own pool.

const (
	// shareFor is how long statements wait for an open connection after a refusal. Each attempt costs the server
	// a process and a log line, and may take the connection that an instance without any needs.
	shareFor = 30 * time.Second
	// longestWait is how long a statement waits before it asks the server again.
	longestWait = time.Second
	// idlePoll is needed because sql.DB does not announce that a connection has become idle.
	idlePoll = time.Millisecond
)

// refusal is PostgreSQL's answer that it has too many connections.
type refusal struct {
	err error
	at  time.Time
}

// acquire is like sql.DB.Conn, but returns a refusal only if the pool has no connection to wait for, or ctx has ended.
func (db *DB) acquire(ctx context.Context) (conn *sql.Conn, err error) {
	for {
		if last := db.refused.Load(); last != nil && time.Since(last.at) < shareFor {
			conn, err = db.awaitIdle(ctx, last)
		} else {
			conn, err = db.DB.Conn(ctx)
		}
		if !sqlstate.Is(err, sqlstate.TooManyConnections) || ctx.Err() != nil {
			return conn, err
		}
		db.refused.Store(&refusal{err, time.Now()})
		if db.Stats().OpenConnections == 0 {
			return nil, err
		}
	}
}

// awaitIdle returns the next idle connection. It opens a new one if none is in use, or after longestWait.
func (db *DB) awaitIdle(ctx context.Context, last *refusal) (*sql.Conn, error) {
	select {
	case db.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ctx.Err(), last.err)
	}
	endTurn := sync.OnceFunc(func() { <-db.turn })
	defer endTurn()
	for began := time.Now(); db.refused.Load() != nil && time.Since(began) < longestWait; {
		stats := db.Stats()
		if stats.Idle > 0 {
			return db.DB.Conn(ctx)
		}
		if stats.InUse == 0 {
			break
		}
		select {
		case <-time.After(idlePoll):
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: %w", ctx.Err(), last.err)
		}
	}
	endTurn() // connecting may take long, and other statements can use a connection that becomes idle meanwhile
	conn, err := db.DB.Conn(ctx)
	if err == nil { // the server may have room for more
		db.refused.Store(nil)
	}
	return conn, err
}

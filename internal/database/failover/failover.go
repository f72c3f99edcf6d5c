package failover

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"time"

	"github.com/magne-actors/magne-actors/internal/database/sqlstate"
)

// ReadOnly is an expression for PostgreSQL that is true if the connection cannot write.
const ReadOnly = "current_setting('transaction_read_only') = 'on'"

// ErrReadOnly is the error for a connection on which ReadOnly is true.
var ErrReadOnly = errors.New("the server is read-only, as a standby is")

// IsReadOnly reports whether err is ErrReadOnly, or PostgreSQL's refusal to write on such a connection.
func IsReadOnly(err error) bool {
	return errors.Is(err, ErrReadOnly) || sqlstate.Is(err, "25006")
}

// Reconnect closes the idle connections of db that are read-only, so that new ones can reach the
// primary server. It blocks for at most a few seconds.
//
// The server is asked to end each session. Otherwise a pool below db, such as pgxpool or PgBouncer,
// would keep the connection and hand it out again.
func Reconnect(ctx context.Context, db *sql.DB) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	var held []*sql.Conn // so that the pool does not return the same connection twice
	for range max(db.Stats().Idle, 1) {
		conn, err := db.Conn(ctx)
		if err != nil {
			break
		}
		held = append(held, conn)
		if _, err := conn.ExecContext(ctx, "SELECT pg_terminate_backend(pg_backend_pid()) WHERE "+ReadOnly); err != nil {
			_ = conn.Raw(func(any) error { return driver.ErrBadConn }) // discards the connection
		}
	}
	for _, conn := range held {
		_ = conn.Close() // it fails for those that were discarded
	}
}

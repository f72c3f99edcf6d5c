package database

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/magne-actors/magne-actors/internal/database/pooler"
	"github.com/magne-actors/magne-actors/internal/database/sqlstate"
)

func TestPoolMaxConnsOnlyLowersTheLimit(t *testing.T) {
	for parameter, want := range map[string]int{
		"": 8, "&pool_max_conns=1": 1, "&pool_max_conns=3&ssl=true": 3, "&pool_max_conns=50": 8,
		"&pool_max_conns=0": 8, "&pool_max_conns=-1": 8, "&pool_max_conns=": 8, "&pool_max_conns=many": 8,
	} {
		db, err := Open("postgresql+asyncpg://u@/db?host="+t.TempDir()+parameter, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if got := db.Stats().MaxOpenConnections; got != want {
			t.Errorf("%q: got %d connections, want %d", parameter, got, want)
		}
		db.Close()
	}
}

// limitedServer accepts a number of connections. Another client takes the place of each one that is closed.
type limitedServer struct {
	free, attempts atomic.Int64
	code           string        // the SQLSTATE of a refusal
	login          time.Duration // how long an accepted connection takes to open
}

func (*limitedServer) Driver() driver.Driver { return nil }

func (s *limitedServer) Connect(context.Context) (driver.Conn, error) {
	s.attempts.Add(1)
	if s.free.Add(-1) < 0 {
		return nil, &pgconn.PgError{Code: s.code}
	}
	<-time.After(s.login)
	return slowConn{}, nil
}

type slowConn struct{ driver.Conn }

func (slowConn) Close() error { return nil }

func (slowConn) ExecContext(context.Context, string, []driver.NamedValue) (driver.Result, error) {
	<-time.After(10 * time.Millisecond)
	return driver.ResultNoRows, nil
}

func onLimitedServer(t *testing.T, free int64, test func(*testing.T, *limitedServer, *pooler.DB)) {
	synctest.Test(t, func(t *testing.T) {
		server := &limitedServer{code: sqlstate.TooManyConnections}
		server.free.Store(free)
		db := postgresPool(server, true)
		defer db.Close()
		db.SetMaxIdleConns(maxConnections)
		test(t, server, pooler.Wrap(db))
	})
}

// runTogether runs five statements on each of four goroutines.
func runTogether(t *testing.T, db *pooler.DB) {
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			for range 5 {
				if _, err := db.ExecContext(t.Context(), "SELECT 1"); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
}

func holdConnection(t *testing.T, db *pooler.DB) *sql.Conn {
	t.Helper()
	conn, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return conn
}

func TestRefusedStatementsShareAConnectionUntilTheServerHasRoom(t *testing.T) {
	onLimitedServer(t, 1, func(t *testing.T, server *limitedServer, db *pooler.DB) {
		runTogether(t, db)
		if got := server.attempts.Load(); got > 4 {
			t.Errorf("got %d attempts to connect, want at most 4", got)
		}
		<-time.After(2 * postgresLifetime) // the only connection must not be closed for its age
		runTogether(t, db)

		server.free.Store(100)
		<-time.After(time.Minute)
		runTogether(t, db)
		if got := db.Stats().OpenConnections; got != 4 {
			t.Errorf("got %d connections, want 4", got)
		}
		<-time.After(2 * postgresLifetime)
		if got := db.Stats().OpenConnections; got != 0 {
			t.Errorf("got %d connections after their lifetime, want 0", got)
		}
	})
}

func TestAConnectionIsKeptIfOthersWereRefusedWhileItOpened(t *testing.T) {
	onLimitedServer(t, 1, func(t *testing.T, server *limitedServer, db *pooler.DB) {
		server.login = 5 * time.Millisecond
		runTogether(t, db)
		<-time.After(2 * postgresLifetime)
		if got := db.Stats().OpenConnections; got != 1 {
			t.Errorf("got %d connections, want 1", got)
		}
	})
}

func TestRefusedStatementAsksAgainWhileTheConnectionsStayBusy(t *testing.T) {
	onLimitedServer(t, 1, func(t *testing.T, server *limitedServer, db *pooler.DB) {
		defer holdConnection(t, db).Close()
		ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
		defer cancel()
		_, err := db.ExecContext(ctx, "SELECT 1")
		if !errors.Is(err, context.DeadlineExceeded) || !sqlstate.Is(err, server.code) {
			t.Errorf("got %v, want the timeout and the refusal", err)
		}
		server.free.Store(100)
		runTogether(t, db)
		if got := db.Stats().OpenConnections; got != 5 {
			t.Errorf("got %d connections, want 5", got)
		}
	})
}

func TestRefusedStatementFailsAtOnceIfWaitingCannotHelp(t *testing.T) {
	const wrongPassword = "28P01"
	for code, held := range map[string]int64{sqlstate.TooManyConnections: 0, wrongPassword: 1} {
		onLimitedServer(t, held, func(t *testing.T, server *limitedServer, db *pooler.DB) {
			server.code = code
			for range held {
				defer holdConnection(t, db).Close()
			}
			began := time.Now()
			for range 2 {
				if _, err := db.ExecContext(t.Context(), "SELECT 1"); !sqlstate.Is(err, code) || time.Since(began) > 0 {
					t.Errorf("got %v after %v, want %s at once", err, time.Since(began), code)
				}
			}
		})
	}
}

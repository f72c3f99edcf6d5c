package database

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/magne-actors/magne-actors/internal/database/dburl"
	"github.com/magne-actors/magne-actors/internal/database/sqlstate"
)

// postgresLifetime is the age at which a connection is closed. The regular checks keep it from ever being idle.
const postgresLifetime = 5 * time.Minute

func openPostgres(rawURL string, o Options) (*sql.DB, error) {
	config, err := postgresConfig(rawURL)
	if err != nil {
		return nil, err
	}
	// Parsing the URL again also reads the password file and the TLS files again.
	reread := stdlib.OptionBeforeConnect(func(_ context.Context, next *pgx.ConnConfig) (err error) {
		current := rawURL
		if o.CurrentURL != nil {
			if current, err = o.CurrentURL(); err != nil {
				return err
			}
		}
		fresh, err := postgresConfig(current)
		if err == nil {
			*next = *fresh
		}
		return err
	})
	return postgresPool(stdlib.GetConnector(*config, reread), !choosesMode(rawURL)), nil
}

func postgresPool(connector driver.Connector, mayPrepare bool) *sql.DB {
	c := &postgresConnector{Connector: connector, mayPrepare: mayPrepare}
	c.pool = sql.OpenDB(c)
	return c.pool
}

func postgresConfig(rawURL string) (*pgx.ConnConfig, error) {
	if _, err := dburl.Parse(rawURL); err != nil {
		return nil, err
	}
	_, rest, _ := strings.Cut(rawURL, ":")
	// ssl is asyncpg's name for sslmode.
	config, err := pgx.ParseConfig("postgres:" + strings.NewReplacer("?ssl=true", "?sslmode=require", "&ssl=true", "&sslmode=require", "?ssl=", "?sslmode=", "&ssl=", "&sslmode=").Replace(rest))
	if err != nil {
		// The driver's message quotes the URL, and does not promise to hide the password.
		if file, ok := errors.AsType[*fs.PathError](err); ok {
			return nil, file
		}
		return nil, errors.New("the URL or a PG... environment variable has an invalid value: check the port and the parameters, such as sslmode")
	}
	if err := adaptParameters(config); err != nil {
		return nil, err
	}
	if !choosesMode(rawURL) {
		config.DefaultQueryExecMode = pgx.QueryExecModeExec // a pooler in transaction mode loses prepared statements
	}
	if config.ConnectTimeout == 0 {
		config.ConnectTimeout = connectTimeout
	}
	if config.RuntimeParams["application_name"] == "" {
		config.RuntimeParams["application_name"] = "magne-actors"
	}
	return config, nil
}

func choosesMode(rawURL string) bool { return strings.Contains(rawURL, "default_query_exec_mode=") }

// postgresConnector shortens pgx's connection errors, which appear in warnings and in replies to clients.
// It also sets the lifetime of the pool's connections.
type postgresConnector struct {
	driver.Connector
	pool       *sql.DB
	mayPrepare bool

	mu       sync.Mutex // guards refusals and the calls to SetConnMaxLifetime
	refusals int        // how often the server had too many connections
}

func (c *postgresConnector) Driver() driver.Driver {
	return postgresDriver{c.Connector.Driver(), c.mayPrepare}
}

// postgresDriver implements pooler.Preparer and pooler.Configured.
type postgresDriver struct {
	driver.Driver
	mayPrepare bool
}

func (postgresDriver) Configured() {}

func (d postgresDriver) MayPrepare() bool { return d.mayPrepare }

func (c *postgresConnector) Connect(ctx context.Context) (driver.Conn, error) {
	c.mu.Lock()
	refusalsBefore := c.refusals
	c.mu.Unlock()
	conn, err := c.Connector.Connect(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if sqlstate.Is(err, sqlstate.TooManyConnections) {
		c.refusals++
		c.pool.SetConnMaxLifetime(0) // another client would take the place of a connection that is closed
	}
	if err != nil {
		return nil, connectError{err}
	}
	// If another attempt was refused during this one, the server may still be full, so the lifetime stays off.
	if c.refusals == refusalsBefore {
		c.pool.SetConnMaxLifetime(postgresLifetime)
	}
	return conn, nil
}

// connectError puts pgx's message on one line. pgx writes a line for each attempt, and by default
// tries each address with and without TLS, so the same line often appears twice.
type connectError struct{ error }

func (e connectError) Error() string {
	return strings.Join(slices.Compact(strings.Split(e.error.Error(), "\n\t")), " ")
}

func (e connectError) Unwrap() error { return e.error }

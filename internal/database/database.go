package database

import (
	"database/sql"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/database/dburl"
)

const (
	connectTimeout = 5 * time.Second
	maxConnections = 8
)

// Options configures [Open]. The zero value is for a database that belongs to magne-actors.
type Options struct {
	// Existing marks a database that belongs to an application. A missing SQLite file is then an
	// error instead of being created, and the file's journal mode is left as it is.
	Existing bool
	// CurrentURL, if not nil, returns the URL for each new connection to PostgreSQL.
	CurrentURL func() (string, error)
}

// Open returns a connection pool for postgres://... or sqlite:PATH. It does not connect.
//
// An SQLite database uses write-ahead logging, syncs every commit, waits up to 5 s for a lock,
// and begins transactions with BEGIN IMMEDIATE. Its directory must exist. Only its owner can read a new file.
func Open(rawURL string, o Options) (*sql.DB, error) {
	u, err := dburl.Parse(rawURL)
	if err != nil {
		return nil, err
	}
	open := openPostgres
	connections := postgresConnections(rawURL)
	if u.Path != "" {
		open = openSQLite
		connections = maxConnections
		rawURL = u.Path
	}
	db, err := open(rawURL, o)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", u, err)
	}
	db.SetMaxOpenConns(connections)
	db.SetMaxIdleConns(connections)
	db.SetConnMaxIdleTime(time.Minute)
	return db, nil
}

package storetest

import (
	"context"
	"crypto/rand"
	"database/sql"
	"strings"
	"sync"
	"testing"

	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// Goroutines: the writer that Start starts ends with the test, which waits for it.
// A panic ends the test binary.

// Open opens the database at url, and closes it when the test ends.
func Open(t *testing.T, url string) *sql.DB {
	t.Helper()
	db := Must(database.Open(url, database.Options{}))(t)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// NewSchema creates a schema in PostgreSQL, and returns the URL parameter that selects it.
func NewSchema(t *testing.T, admin *sql.DB) string {
	t.Helper()
	name := "test_" + strings.ToLower(rand.Text())
	Exec(t, admin, "CREATE SCHEMA "+name)
	return "&search_path=" + name
}

// Exec runs a statement, and ends the test if it fails.
func Exec(t *testing.T, db *sql.DB, statement string) {
	t.Helper()
	Must(db.ExecContext(t.Context(), statement))(t)
}

// CountRows returns the number of rows in a table. A WHERE clause may follow the table's name.
func CountRows(t *testing.T, db *sql.DB, table string) (n int) {
	t.Helper()
	if err := db.QueryRowContext(t.Context(), "SELECT COUNT(*) FROM "+table).Scan(&n); err != nil {
		t.Fatal(err)
	}
	return n
}

// Start returns a store whose writer runs until the test ends.
func Start(t *testing.T, db *sql.DB, o jobstore.Options) *jobstore.Store {
	t.Helper()
	s := Must(jobstore.Open(t.Context(), db, o))(t)
	var writer sync.WaitGroup
	writer.Go(func() { _ = s.Run(t.Context()) })
	t.Cleanup(writer.Wait)
	return s
}

// Must returns a function that ends the test if err is not nil, and otherwise returns v.
func Must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// Want fails the test if got differs from want.
func Want[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// WantError fails the test unless the message of err contains text.
func WantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want one with %q", err, text)
	}
}

// Context returns a context that ends after a time that only a broken test reaches.
func Context(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Timeout)
	t.Cleanup(cancel)
	return ctx
}

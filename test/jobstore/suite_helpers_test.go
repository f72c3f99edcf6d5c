package jobstore

import (
	"context"
	"crypto/rand"
	"database/sql"
	"strings"
	"sync"
	"testing"

	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

func open(t *testing.T, url string) *sql.DB {
	t.Helper()
	db := must(database.Open(url, database.Options{}))(t)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// newSchema creates a schema in PostgreSQL, and returns the URL parameter that selects it.
func newSchema(t *testing.T, admin *sql.DB) string {
	t.Helper()
	name := "test_" + strings.ToLower(rand.Text())
	exec(t, admin, "CREATE SCHEMA "+name)
	return "&search_path=" + name
}

func exec(t *testing.T, db *sql.DB, statement string) {
	t.Helper()
	must(db.ExecContext(t.Context(), statement))(t)
}

func rows(t *testing.T, db *sql.DB, table string) (n int) {
	t.Helper()
	if err := db.QueryRowContext(t.Context(), "SELECT COUNT(*) FROM "+table).Scan(&n); err != nil {
		t.Fatal(err)
	}
	return n
}

// running returns a store whose writer runs until the test ends.
func running(t *testing.T, db *sql.DB, o store.Options) *store.Store {
	t.Helper()
	s := must(store.Open(t.Context(), db, o))(t)
	var writer sync.WaitGroup
	writer.Go(func() { _ = s.Run(t.Context()) })
	t.Cleanup(writer.Wait)
	return s
}

func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func want[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want one with %q", err, text)
	}
}

// limited returns a context that ends after a time that only a broken test reaches.
func limited(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Timeout)
	t.Cleanup(cancel)
	return ctx
}

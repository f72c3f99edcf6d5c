package jobstore

import (
	"context"
	"crypto/rand"
	"database/sql"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

// testCase is a test that runs on an empty database of each kind.
type testCase struct {
	name string
	run  func(t *testing.T, db *sql.DB)
}

func TestSQLite(t *testing.T) {
	t.Parallel()
	runAll(t, allCases(), func(t *testing.T) *sql.DB { return open(t, "sqlite:"+filepath.Join(t.TempDir(), "jobs.db")) })
	t.Run("the file is full", func(t *testing.T) {
		t.Parallel()
		db := open(t, "sqlite:"+filepath.Join(t.TempDir(), "jobs.db"))
		db.SetMaxOpenConns(1) // max_page_count applies to one connection
		testOutage(t, db, "full", func() {
			exec(t, db, "PRAGMA max_page_count = 1")
		}, func() {
			exec(t, db, "PRAGMA max_page_count = 1000000")
		})
	})
}

func TestPostgres(t *testing.T) {
	t.Parallel()
	server := testenv.StartPostgres(t)
	admin := open(t, server.URL)
	t.Run("up", func(t *testing.T) {
		runAll(t, allCases(), func(t *testing.T) *sql.DB { return open(t, server.URL+newSchema(t, admin)) })
	})
	t.Run("pq", func(t *testing.T) { testPQ(t, server.URL, admin) })
	t.Run("synchronous_commit", func(t *testing.T) { testSynchronousCommit(t, server.URL, admin) })
	t.Run("defaults", func(t *testing.T) { testPostgresDefaults(t, server.URL, admin) })
	t.Run("connection limits", func(t *testing.T) { testConnectionLimits(t, server.URL, admin) })
	t.Run("the encoding is not UTF-8", func(t *testing.T) {
		exec(t, admin, "CREATE DATABASE ascii ENCODING 'SQL_ASCII' LOCALE 'C' TEMPLATE template0")
		_, err := store.Open(t.Context(), open(t, server.URL+"&dbname=ascii"), store.Options{})
		wantError(t, err, "SQL_ASCII")
	})
	t.Run("the dump of a release", func(t *testing.T) {
		exec(t, admin, "CREATE DATABASE stored")
		testStoredPostgres(t, server.URL+"&dbname=stored")
	})
	t.Run("the dump of a release with steps", func(t *testing.T) {
		exec(t, admin, "CREATE DATABASE stored_steps")
		testStoredStepsInPostgres(t, server.URL+"&dbname=stored_steps")
	})
	t.Run("the dump of a release with durable jobs", func(t *testing.T) {
		exec(t, admin, "CREATE DATABASE stored_durable")
		testStoredDurableJobsInPostgres(t, server.URL+"&dbname=stored_durable")
	})
	t.Run("the dump of a release with limited jobs", func(t *testing.T) {
		exec(t, admin, "CREATE DATABASE stored_limits")
		testStoredLimitedJobsInPostgres(t, server.URL+"&dbname=stored_limits")
	})
	t.Run("the dump of a release with queued jobs and losing waits", func(t *testing.T) {
		exec(t, admin, "CREATE DATABASE stored_queued")
		testStoredQueuedJobsInPostgres(t, server.URL+"&dbname=stored_queued")
	})
	t.Run("the dump of a release with events and a traceback", func(t *testing.T) {
		exec(t, admin, "CREATE DATABASE stored_events")
		testStoredEventsInPostgres(t, server.URL+"&dbname=stored_events")
	})
	t.Run("the server is stopped", func(t *testing.T) {
		testOutage(t, open(t, server.URL), "connect", server.Stop, server.Start)
	})
	t.Run("the server crashes", func(t *testing.T) { testCrashWithoutSynchronousCommit(t, server) })
}

// newSchema creates a schema in PostgreSQL, and returns the URL parameter that selects it.
func newSchema(t *testing.T, admin *sql.DB) string {
	t.Helper()
	name := "test_" + strings.ToLower(rand.Text())
	exec(t, admin, "CREATE SCHEMA "+name)
	return "&search_path=" + name
}

func allCases() []testCase {
	return slices.Concat(storeCases(), queuedCases(), runtimeCases(), stepCases())
}

func runAll(t *testing.T, cases []testCase, empty func(*testing.T) *sql.DB) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.run(t, empty(t))
		})
	}
}

func open(t *testing.T, url string) *sql.DB {
	t.Helper()
	db := must(database.Open(url, database.Options{}))(t)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func exec(t *testing.T, db *sql.DB, statement string) {
	t.Helper()
	must(db.ExecContext(t.Context(), statement))(t)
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

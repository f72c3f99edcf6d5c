package jobstore

import (
	"database/sql"
	"path/filepath"
	"slices"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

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

func allCases() []testCase {
	return slices.Concat(storeCases(), queuedCases(), runtimeCases(), stepCases())
}

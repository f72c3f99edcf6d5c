package jobstore

import (
	"database/sql"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

const day = 24 * time.Hour

func TestSQLite(t *testing.T) {
	t.Parallel()
	storetest.Run(t, ownCases(), func(t *testing.T) *sql.DB { return storetest.Open(t, "sqlite:"+filepath.Join(t.TempDir(), "jobs.db")) })
	t.Run("the file is full", func(t *testing.T) {
		t.Parallel()
		db := storetest.Open(t, "sqlite:"+filepath.Join(t.TempDir(), "jobs.db"))
		db.SetMaxOpenConns(1) // max_page_count applies to one connection
		testOutage(t, db, "full", func() {
			storetest.Exec(t, db, "PRAGMA max_page_count = 1")
		}, func() {
			storetest.Exec(t, db, "PRAGMA max_page_count = 1000000")
		})
	})
}

func TestPostgres(t *testing.T) {
	t.Parallel()
	server := testenv.StartPostgres(t)
	admin := storetest.Open(t, server.URL)
	t.Run("up", func(t *testing.T) {
		storetest.Run(t, ownCases(), func(t *testing.T) *sql.DB { return storetest.Open(t, server.URL+storetest.NewSchema(t, admin)) })
	})
	t.Run("pq", func(t *testing.T) { testPQ(t, server.URL, admin) })
	t.Run("synchronous_commit", func(t *testing.T) { testSynchronousCommit(t, server.URL, admin) })
	t.Run("defaults", func(t *testing.T) { testPostgresDefaults(t, server.URL, admin) })
	t.Run("connection limits", func(t *testing.T) { testConnectionLimits(t, server.URL, admin) })
	t.Run("the encoding is not UTF-8", func(t *testing.T) {
		storetest.Exec(t, admin, "CREATE DATABASE ascii ENCODING 'SQL_ASCII' LC_COLLATE 'C' LC_CTYPE 'C' TEMPLATE template0")
		_, err := store.Open(t.Context(), storetest.Open(t, server.URL+"&dbname=ascii"), store.Options{})
		storetest.WantError(t, err, "SQL_ASCII")
	})
	t.Run("the dump of a release", func(t *testing.T) {
		storetest.Exec(t, admin, "CREATE DATABASE stored")
		testStoredPostgres(t, server.URL+"&dbname=stored")
	})
	t.Run("the dump of a release with steps", func(t *testing.T) {
		storetest.Exec(t, admin, "CREATE DATABASE stored_steps")
		testStoredStepsInPostgres(t, server.URL+"&dbname=stored_steps")
	})
	t.Run("the dump of a release with durable jobs", func(t *testing.T) {
		storetest.Exec(t, admin, "CREATE DATABASE stored_durable")
		testStoredDurableJobsInPostgres(t, server.URL+"&dbname=stored_durable")
	})
	t.Run("the dump of a release with limited jobs", func(t *testing.T) {
		storetest.Exec(t, admin, "CREATE DATABASE stored_limits")
		testStoredLimitedJobsInPostgres(t, server.URL+"&dbname=stored_limits")
	})
	t.Run("the dump of a release with queued jobs and losing waits", func(t *testing.T) {
		storetest.Exec(t, admin, "CREATE DATABASE stored_queued")
		testStoredQueuedJobsInPostgres(t, server.URL+"&dbname=stored_queued")
	})
	t.Run("the dump of a release with events and a traceback", func(t *testing.T) {
		storetest.Exec(t, admin, "CREATE DATABASE stored_events")
		testStoredEventsInPostgres(t, server.URL+"&dbname=stored_events")
	})
	t.Run("the dump of a release with failed attempts, a replay and a request", func(t *testing.T) {
		storetest.Exec(t, admin, "CREATE DATABASE stored_history")
		testStoredHistoryInPostgres(t, server.URL+"&dbname=stored_history")
	})
	t.Run("the server is stopped", func(t *testing.T) {
		testOutage(t, storetest.Open(t, server.URL), "connect", server.Stop, server.Start)
	})
	t.Run("the server crashes", func(t *testing.T) { testCrashWithoutSynchronousCommit(t, server) })
}

// ownCases returns the cases of this package. The tests of internal/jobstore run those of storetest.
func ownCases() []storetest.Case {
	return slices.Concat(queuedCases(), runtimeCases(), stepCases())
}

// must and want have short names here, because hundreds of lines call them.

func must[T any](v T, err error) func(*testing.T) T { return storetest.Must(v, err) }

func want[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	storetest.Want(t, what, got, want)
}

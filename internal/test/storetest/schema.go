package storetest

import (
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/magne-actors/magne-actors/internal/jobschema"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// Goroutines: each test waits for its calls of jobstore.Open. A panic ends the test binary.

// CreateSchemaOfSteps creates the tables of the migrations up to jobschema.Steps.
func CreateSchemaOfSteps(t *testing.T, db *sql.DB) {
	t.Helper()
	_, err := db.ExecContext(t.Context(), "SELECT version()")
	for _, m := range jobschema.All()[:jobschema.Steps+1] {
		for _, statement := range m.Statements(err == nil) {
			Exec(t, db, statement)
		}
	}
}

// PendingMigrations returns the features that lack their migrations, and whether an instance may apply those.
func PendingMigrations(t *testing.T, db *sql.DB) (missing string, allowed bool) {
	t.Helper()
	missing, allowed, err := Must(jobstore.New(db, jobstore.Options{}))(t).PendingMigrations(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return missing, allowed
}

// AwaitHistory fails new jobs until one of them has a history.
func AwaitHistory(t *testing.T, s *jobstore.Store) {
	t.Helper()
	n := 0
	testenv.Eventually(t, "failed attempts are recorded", func() bool {
		n++
		id := fmt.Sprint("later", n)
		FailAttempt(t, s, jobstore.Job{ID: id}, jobstore.Failed)
		return Failures(t, s, id) != ""
	})
}

func testSchema(t *testing.T, db *sql.DB) {
	var all sync.WaitGroup
	ids := make([]string, 3)
	Exec(t, db, "SELECT 1") // switching a new SQLite file to write-ahead logging does not wait for locks
	for i := range ids {
		all.Go(func() {
			if s, err := jobstore.Open(t.Context(), db, jobstore.Options{}); err != nil {
				t.Error(err)
			} else {
				ids[i] = s.ID()
			}
		})
	}
	all.Wait()
	if ids[0] == "" || ids[0] != ids[1] || ids[0] != ids[2] {
		t.Errorf("got the store ids %q, want one", ids)
	}
	s := Start(t, db, jobstore.Options{})
	if _, err := db.ExecContext(t.Context(), "DROP TABLE magne_job CASCADE"); err != nil {
		Exec(t, db, "DROP TABLE magne_job") // SQLite has no CASCADE
	}
	testenv.Eventually(t, "the table has been created again", func() bool {
		_, _, err := s.Claim(t.Context(), jobstore.Job{ID: "a"})
		return err == nil
	})
	Exec(t, db, "UPDATE magne_meta SET version = version + 1")
	if _, err := jobstore.Open(t.Context(), db, jobstore.Options{}); !errors.Is(err, jobstore.ErrNewerSchema) {
		t.Errorf("got %v, want ErrNewerSchema", err)
	}
	testenv.Eventually(t, "the running store notices", func() bool { o := s.Outage(); return o != nil && errors.Is(o.Err, jobstore.ErrNewerSchema) })
}

func testConcurrentMigrations(t *testing.T, db *sql.DB) {
	CreateSchemaOfSteps(t, db)
	missing, allowed := PendingMigrations(t, db)
	Want(t, "the history is pending and allowed", strings.Contains(missing, "failed attempts") && allowed, true)
	var log strings.Builder
	logger := slog.New(slog.NewTextHandler(&log, nil)) // one handler, which writes one record at a time
	var all sync.WaitGroup
	for range 3 {
		all.Go(func() {
			if _, err := jobstore.Open(t.Context(), db, jobstore.Options{Logger: logger}); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	missing, _ = PendingMigrations(t, db)
	Want(t, "pending migrations", missing, "")
	Want(t, "the log reports a duplicate column", strings.Contains(log.String(), "duplicate"), false)
}

func testRestoreOfAnOlderSchema(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{})
	Exec(t, db, "ALTER TABLE magne_job DROP COLUMN failures")
	testenv.Eventually(t, "the column has been added again", func() bool { missing, _ := PendingMigrations(t, db); return missing == "" })
	AwaitHistory(t, s)
}

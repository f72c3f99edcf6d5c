package jobstore

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

// worksWithoutHistory checks that a store can write, read and list a job that fails and then succeeds.
func worksWithoutHistory(t *testing.T, s *store.Store) {
	t.Helper()
	storetest.FailAttempt(t, s, store.Job{ID: "a"}, store.Waiting)
	storetest.Finish(s, storetest.Claim(t, s, store.Job{ID: "a"}, store.Run), store.Outcome{State: store.Done})
	want(t, "state", must(s.Get(t.Context(), "a"))(t).State, store.Done)
	want(t, "history", storetest.Failures(t, s, "a"), "")
	want(t, "listed records", storetest.Remaining(t, s), "a")
}

func testMigrationBehindALongQuery(t *testing.T, server *testenv.Database) {
	storetest.Exec(t, storetest.Open(t, server.URL), "CREATE DATABASE locked")
	db := storetest.Open(t, server.URL+"&dbname=locked")
	storetest.CreateSchemaOfSteps(t, db)
	backup := must(db.BeginTx(t.Context(), nil))(t)
	must(backup.ExecContext(t.Context(), "SELECT COUNT(*) FROM magne_job"))(t)
	s := storetest.Start(t, db, store.Options{})
	worksWithoutHistory(t, s)
	if err := backup.Commit(); err != nil {
		t.Fatal(err)
	}
	must(store.Open(t.Context(), db, store.Options{}))(t) // s itself would try again only after 10 s
	storetest.AwaitHistory(t, s)
}

func testColumnsWithoutGrants(t *testing.T, server *testenv.Database) {
	storetest.Exec(t, storetest.Open(t, server.URL), "CREATE DATABASE unaltered")
	admin := storetest.Open(t, server.URL+"&dbname=unaltered")
	storetest.CreateSchemaOfSteps(t, admin)
	storetest.Exec(t, admin, "CREATE ROLE guest LOGIN; GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO guest")
	db := storetest.Open(t, server.URL+"&dbname=unaltered&user=guest")
	log := new(instance.Output)
	s := storetest.Start(t, db, store.Options{Logger: slog.New(slog.NewTextHandler(log, nil))})
	instance.Contains(t, log.String(), "job schema ROLE", "failed attempts")
	worksWithoutHistory(t, s)
	want(t, "a job with steps is suspended", storetest.Suspend(s, storetest.Claim(t, s, store.Job{ID: "sleeps", Queue: "q"}, store.Run), store.StepSleep, "s", day), true)
	missing, allowed := storetest.PendingMigrations(t, db)
	want(t, "the history is pending and not allowed", strings.Contains(missing, "failed attempts") && !allowed, true)
	must(s.Check(t.Context()))(t)

	storetest.Exec(t, admin, "REVOKE DELETE ON magne_suspended FROM guest")
	_, err := s.Check(t.Context())
	storetest.WantError(t, err, "magne_suspended")
	schema := instance.Command(t, nil, "job", "schema", "guest").Want(t, 0).Stdout
	storetest.Exec(t, admin, schema)
	storetest.Exec(t, admin, schema)
	must(s.Check(t.Context()))(t)
	storetest.AwaitHistory(t, s)
}

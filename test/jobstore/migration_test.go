package jobstore

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

// worksWithoutHistory checks that a store can write, read and list a job that fails and then succeeds.
func worksWithoutHistory(t *testing.T, s *store.Store) {
	t.Helper()
	FailAttempt(t, s, store.Job{ID: "a"}, store.Waiting)
	Finish(s, Claim(t, s, store.Job{ID: "a"}, store.Run), store.Outcome{State: store.Done})
	want(t, "state", must(s.Get(t.Context(), "a"))(t).State, store.Done)
	want(t, "history", Failures(t, s, "a"), "")
	want(t, "listed records", Remaining(t, s), "a")
}

func testMigrationBehindALongQuery(t *testing.T, server *testenv.Database) {
	Exec(t, Open(t, server.URL), "CREATE DATABASE locked")
	db := Open(t, server.URL+"&dbname=locked")
	CreateSchemaOfSteps(t, db)
	backup := must(db.BeginTx(t.Context(), nil))(t)
	must(backup.ExecContext(t.Context(), "SELECT COUNT(*) FROM magne_job"))(t)
	s := Start(t, db, store.Options{})
	worksWithoutHistory(t, s)
	if err := backup.Commit(); err != nil {
		t.Fatal(err)
	}
	must(store.Open(t.Context(), db, store.Options{}))(t) // s itself would try again only after 10 s
	AwaitHistory(t, s)
}

func testColumnsWithoutGrants(t *testing.T, server *testenv.Database) {
	Exec(t, Open(t, server.URL), "CREATE DATABASE unaltered")
	admin := Open(t, server.URL+"&dbname=unaltered")
	CreateSchemaOfSteps(t, admin)
	Exec(t, admin, "CREATE ROLE guest LOGIN; GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO guest")
	db := Open(t, server.URL+"&dbname=unaltered&user=guest")
	log := new(instance.Output)
	s := Start(t, db, store.Options{Logger: slog.New(slog.NewTextHandler(log, nil))})
	instance.Contains(t, log.String(), "job schema ROLE", "failed attempts")
	worksWithoutHistory(t, s)
	want(t, "a job with steps is suspended", Suspend(s, Claim(t, s, store.Job{ID: "sleeps", Queue: "q"}, store.Run), store.StepSleep, "s", day), true)
	missing, allowed := PendingMigrations(t, db)
	want(t, "the history is pending and not allowed", strings.Contains(missing, "failed attempts") && !allowed, true)
	must(s.Check(t.Context()))(t)

	Exec(t, admin, "REVOKE DELETE ON magne_suspended FROM guest")
	_, err := s.Check(t.Context())
	WantError(t, err, "magne_suspended")
	schema := instance.Command(t, nil, "job", "schema", "guest").Want(t, 0).Stdout
	Exec(t, admin, schema)
	Exec(t, admin, schema)
	must(s.Check(t.Context()))(t)
	AwaitHistory(t, s)
}

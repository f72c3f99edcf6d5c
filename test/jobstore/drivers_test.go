package jobstore

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"

	_ "github.com/lib/pq" // keep it at 1.10, whose errors do not have their code in the text

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/database/failover"
	"github.com/magne-actors/magne-actors/internal/outbox"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// A Go program may open its database with any driver. This file has the quick tests with lib/pq, and
// drivers_all_test.go has the rest.

func openWith(t *testing.T, driver, source string) *sql.DB {
	t.Helper()
	db := must(sql.Open(driver, source))(t)
	db.SetMaxOpenConns(8)
	db.SetMaxIdleConns(8)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func testPQ(t *testing.T, url string, admin *sql.DB) {
	cases := append(storetest.DriverCases(),
		storetest.Case{Name: "steps", Run: testOrder},
		storetest.Case{Name: "outbox", Run: func(t *testing.T, db *sql.DB) { testOutbox(t, db, outbox.PostgresSchema) }},
	)
	storetest.Run(t, cases, func(t *testing.T) *sql.DB { return openWith(t, "postgres", url+storetest.NewSchema(t, admin)) })
	t.Run("the dump of a release", func(t *testing.T) {
		storetest.Exec(t, admin, "CREATE DATABASE stored_pq")
		url := strings.Replace(url, "/postgres?", "/stored_pq?", 1)
		storetest.Exec(t, storetest.Open(t, url), string(storedSteps(t, "postgres.sql")))
		testStoredSteps(t, openWith(t, "postgres", url), "postgres.jsonl")
	})
	t.Run("a read-only server", func(t *testing.T) {
		_, err := openWith(t, "postgres", url+"&default_transaction_read_only=on").ExecContext(t.Context(), "CREATE TABLE refused ()")
		want(t, fmt.Sprint("recognized ", err), failover.IsReadOnly(err), true)
	})
}

// testOutbox runs each statement of the outbox.
func testOutbox(t *testing.T, db *sql.DB, schema string) {
	ctx := storetest.Context(t)
	table := must(outbox.Open(ctx, db))(t)
	cause, _ := outbox.Explain(table.CheckAccess(ctx))
	instance.Contains(t, cause, "the table magne_outbox does not exist")
	storetest.Exec(t, db, schema)
	want(t, "access", table.CheckAccess(ctx), nil)
	for _, row := range []string{"not a job", `{"queue": "greet", "task": "greet", "id": "a", "args": ["Müller"]}`} {
		must(db.ExecContext(ctx, outbox.Insert, row))(t)
	}

	o := options(t, startBroker(t), db)
	o.Configure = func(o *actors.Options) { o.Outboxes = []actors.Outbox{{Name: "shop", DB: db}} }
	greet := magne.Func[string, string]{Name: "greet"}.Do(func(_ context.Context, name string) (string, error) { return "hello " + name, nil })
	m := must(magne.Start(ctx, o, greet))(t)
	defer func() { _ = m.Stop(ctx) }()
	want(t, "result", must(magne.Wait[string](ctx, m, "a"))(t), "hello Müller")
	testenv.Eventually(t, "only the invalid row is left", func() (bool, any) {
		s := must(table.Summarize(ctx))(t)
		return s.Rows == 1 && s.Failed == 1, s
	})
	want(t, "the row that is left", must(table.List(ctx, true, 10))(t)[0].Text, "not a job")
}

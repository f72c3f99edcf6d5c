package jobstore

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/task"
)

// The tests in this file read the steps, signals and suspended jobs that release 0.4.0 has written.
// make.sh in their folder describes them.

func storedSteps(t *testing.T, name string) []byte {
	t.Helper()
	return must(os.ReadFile(testenv.File(t, "test/surface/stored/steps/"+name)))(t)
}

func TestStoredStepsInSQLiteAreReadAndTheirJobsFinish(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "jobs.db")
	if err := os.WriteFile(path, storedSteps(t, "sqlite.db"), 0o600); err != nil {
		t.Fatal(err)
	}
	testStoredSteps(t, storetest.Open(t, "sqlite:"+path), "sqlite.jsonl")
}

// testStoredStepsInPostgres loads the dump into the schema public.
func testStoredStepsInPostgres(t *testing.T, url string) {
	storetest.Exec(t, storetest.Open(t, url), string(storedSteps(t, "postgres.sql"))) // it changes the settings of its connection
	testStoredSteps(t, storetest.Open(t, url), "postgres.jsonl")
}

func testStoredSteps(t *testing.T, db *sql.DB, records string) {
	moveAndCompare(t, db, storedSteps(t, records))
	t.Run("the jobs finish", func(t *testing.T) { testStoredJobsFinish(t, db) })
}

// moveAndCompare moves all times to the present, so that a test does not depend on today's date. It then
// compares the records with those that the release has read, and returns how far it has moved the times.
func moveAndCompare(t *testing.T, db *sql.DB, records []byte) time.Duration {
	var newest int64
	if err := db.QueryRowContext(t.Context(), "SELECT MAX(updated) FROM magne_job").Scan(&newest); err != nil {
		t.Fatal(err)
	}
	passed := time.Since(time.UnixMilli(newest)).Truncate(time.Second)
	storetest.Age(t, db, -passed)
	storetest.Exec(t, db, fmt.Sprintf("UPDATE magne_step SET at = at + %[1]d, due = due + %[1]d", passed.Milliseconds()))
	storetest.Exec(t, db, fmt.Sprintf("UPDATE magne_suspended SET due = due + %d WHERE due >= 0", passed.Milliseconds()))

	s := must(jobstore.Open(t.Context(), db, jobstore.Options{}))(t)
	for line := range strings.Lines(string(records)) {
		var old, got map[string]any
		_ = json.Unmarshal([]byte(line), &old) // a mistake shows in the comparison
		r := must(s.Get(t.Context(), fmt.Sprint(old["id"])))(t)
		_ = json.Unmarshal(must(json.Marshal(r))(t), &got)
		if diff := cmp.Diff(movedBy(passed, old), storedFields(got, old)); diff != "" {
			t.Errorf("-stored +read:\n%s", diff)
		}
	}
	return passed
}

// movedBy adds d to every time in a JSON value, except those of failed attempts, which age does not move.
func movedBy(d time.Duration, value any) any {
	switch v := value.(type) {
	case map[string]any:
		for name := range v {
			if name != "failures" {
				v[name] = movedBy(d, v[name])
			}
		}
	case []any:
		for i := range v {
			v[i] = movedBy(d, v[i])
		}
	case string:
		if at, err := time.Parse(time.RFC3339Nano, v); err == nil {
			return at.Add(d).Format(time.RFC3339Nano)
		}
	}
	return value
}

// storedFields removes the fields from a JSON value that the release did not have yet.
func storedFields(value, old any) any {
	switch v := value.(type) {
	case map[string]any:
		fields, _ := old.(map[string]any)
		for name := range v {
			if field, ok := fields[name]; ok {
				storedFields(v[name], field)
			} else {
				delete(v, name)
			}
		}
	case []any:
		items, _ := old.([]any)
		for i := range min(len(v), len(items)) {
			storedFields(v[i], items[i])
		}
	}
	return value
}

// testStoredJobsFinish continues the jobs with handlers that have the steps of app.py.
func testStoredJobsFinish(t *testing.T, db *sql.DB) {
	const timeout = 300 * day
	charge := func(ctx context.Context, _ int) (string, error) {
		return task.Step(ctx, "charge", func(context.Context) (string, error) { return "a new payment", nil })
	}
	approve := func(ctx context.Context, n int) (string, error) {
		payment, err := charge(ctx, n)
		if err != nil {
			return "", err
		}
		name, err := task.WaitFor[string](ctx, "approved", timeout)
		return payment + ", " + name, err
	}
	approval := magne.Func[int, string]{Name: "approval", Queue: "work"}
	failing := magne.Func[int, string]{Name: "failing", Queue: "work"}
	sleeper := magne.Func[int, string]{Name: "sleeper", Queue: "work"}.Do(func(ctx context.Context, n int) (string, error) {
		if err := task.Sleep(ctx, "trial", timeout); err != nil {
			return "", err
		}
		return approve(ctx, n)
	})
	parent := magne.Func[int, string]{Name: "parent", Queue: "work"}.Do(func(ctx context.Context, n int) (string, error) {
		members, err := magne.Gather(ctx, "orders", timeout, approval.With(n), approval.With(n+1))
		if err != nil {
			return "", err
		}
		return members[0].Result + "; " + members[1].Result, nil
	})
	storetest.Exec(t, db, "UPDATE magne_step SET due = at WHERE name = 'sleep:trial'")
	storetest.Exec(t, db, "UPDATE magne_suspended SET due = 1 WHERE job = 'sleeper'")
	m, ctx := start(t, startBroker(t), db, approval.Do(approve), failing.Do(charge), sleeper, parent), storetest.Context(t)

	must(magne.Signal(ctx, m, "approval", "approved", "bob"))(t)
	must(magne.Signal(ctx, m, "parent/orders/2", "approved", "eve"))(t)
	for id, result := range map[string]string{
		"approval": "payment 1 of Müller 😀, bob",
		"sleeper":  "payment 2, before the wait",
		"parent":   "payment 3 of Müller 😀, ada; payment 4 of Müller 😀, eve",
	} {
		want(t, "the result of "+id, must(magne.Wait[string](ctx, m, id))(t), result)
	}
	want(t, "the failed job, sent again", must(failing.Call(ctx, m, 5, magne.ID("failed")))(t), "payment 5")
	want(t, "the job with an early signal", must(approval.Call(ctx, m, 6, magne.ID("early")))(t), "a new payment, before the job")
}

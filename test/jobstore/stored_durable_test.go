package jobstore

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// The tests in this file finish the jobs of durable tasks that release 0.5.0 has begun. app.py in their
// folder has the tasks. A result says "old" for a step that the release has run, and "new" for the others.

func storedDurable(t *testing.T, name string) string {
	t.Helper()
	return testenv.File(t, "test/surface/stored/durable/"+name)
}

func TestStoredDurableJobsInSQLiteFinish(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "jobs.db")
	if err := os.WriteFile(path, must(os.ReadFile(storedDurable(t, "sqlite.db")))(t), 0o600); err != nil {
		t.Fatal(err)
	}
	testStoredDurableJobs(t, "sqlite:"+path, "sqlite")
}

// testStoredDurableJobsInPostgres loads the dump into the schema public.
func testStoredDurableJobsInPostgres(t *testing.T, url string) {
	storetest.Exec(t, storetest.Open(t, url), string(must(os.ReadFile(storedDurable(t, "postgres.sql")))(t)))
	testStoredDurableJobs(t, url, "postgres")
}

func testStoredDurableJobs(t *testing.T, url, name string) {
	db := storetest.Open(t, url)
	moveAndCompare(t, db, must(os.ReadFile(storedDurable(t, name+".jsonl")))(t))
	// End the sleeps and the backoffs.
	storetest.Exec(t, db, "UPDATE magne_step SET due = at WHERE name LIKE 'sleep:%' OR name LIKE 'retry:%'")
	storetest.Exec(t, db, "UPDATE magne_suspended SET due = (SELECT MIN(s.due) FROM magne_step s WHERE s.job = magne_suspended.job AND s.value IS NULL)")

	process := must(json.Marshal(map[string]any{
		"command": []string{testenv.Program(t, "python3"), storedDurable(t, "app.py")},
		"env":     map[string]string{"CODE": "new", "PYTHONPATH": testenv.File(t, "sdk/python"), "PYTHONDONTWRITEBYTECODE": "1"},
	}))(t)
	broker := instance.StartBroker(t).URL
	a := instance.Start(t, instance.Setup{
		URL: broker, Top: fmt.Sprintf("store: {url: %q}", url),
		Pools: fmt.Sprintf("work: {mode: process, workers: 1, store: true, start_timeout: 2m, process: %s}", process),
	})
	for _, s := range []struct{ id, name, value, key string }{
		{"branches", "bob", "no", "no"},
		{"loop", "next", "c", "c"},
		{"loop", "next", "d", "d"},
		{"inbox", "item", "a duplicate", "first"},
		{"inbox", "item", "c", "c"},
		{"restarted", "next", "a duplicate", "first"},
		{"restarted", "next", "b", "b"},
		{"restarted", "next", "c", "c"},
		{"replaced", "next", "a", "a"},
		{"being-replaced", "next", "a", "a"},
	} {
		a.Look(0, "job", "signal", s.id, s.name, strconv.Quote(s.value), "--key", s.key)
	}
	testenv.Eventually(t, "the job that is being replaced has ended, and its replacement has the record", func() bool {
		return storetest.CountRows(t, db, `magne_job WHERE id = 'being-replaced' AND revision = latest_revision AND state = 'waiting'`) == 1
	})
	want(t, "the dead letters", instance.Dial(t, broker).Ready(instance.Dead("work")), 0)
	instance.Command(t, nil, "dlq", "import", storedDurable(t, name+"-queue.jsonl"), "--url", broker).Want(t, 0)

	wantResults(t, a, map[string]string{
		"branches":       "old question, yes, old thanks; old question, no, new thanks; new bill",
		"loop":           "old 0, a; old 1, b; old 2, c; new 3, d",
		"backoff":        "old payment of Müller 😀, new shipment",
		"last-attempt":   "old payment of Müller 😀, new refund",
		"inbox":          "a, b, c",
		"restarted":      "old 0, a; old 1, b; new 2, c; from the first round",
		"replaced":       "old second text, a",
		"being-replaced": "new second text",
	})
}

// wantResults waits for the end of each job, and compares its result.
func wantResults(t *testing.T, a *instance.App, results map[string]string) {
	t.Helper()
	for id, result := range results {
		awaitStatus(t, a, id, func(r jobstore.Record) bool { return r.State.Final() })
		var got string
		r := must(jobsOf(a).Get(t.Context(), id))(t)
		if err := json.Unmarshal(r.Result, &got); err != nil || got != result {
			t.Errorf("%s: got the result %s and the error %v, want %q", id, r.Result, r.Error, result)
		}
	}
}

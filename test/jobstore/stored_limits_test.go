package jobstore

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// The tests in this file finish the jobs that release 0.6.0 has left waiting for limits, for a started job that
// they replace, and in a race. app.py in their folder has the tasks. A result says "old" for the work of that
// release, and "new" for that of today's code.

func storedLimits(t *testing.T, name string) string {
	t.Helper()
	return testenv.File(t, "test/surface/stored/limits/"+name)
}

func TestStoredLimitedJobsInSQLiteFinish(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "jobs.db")
	if err := os.WriteFile(path, must(os.ReadFile(storedLimits(t, "sqlite.db")))(t), 0o600); err != nil {
		t.Fatal(err)
	}
	testStoredLimitedJobs(t, "sqlite:"+path, "sqlite")
}

// testStoredLimitedJobsInPostgres loads the dump into the schema public.
func testStoredLimitedJobsInPostgres(t *testing.T, url string) {
	storetest.Exec(t, storetest.Open(t, url), string(must(os.ReadFile(storedLimits(t, "postgres.sql")))(t)))
	testStoredLimitedJobs(t, url, "postgres")
}

func testStoredLimitedJobs(t *testing.T, url, name string) {
	db := storetest.Open(t, url)
	passed := moveAndCompare(t, db, must(os.ReadFile(storedLimits(t, name+".jsonl")))(t))
	storetest.Exec(t, db, fmt.Sprintf("UPDATE magne_start SET at = at + %[1]d, updated = updated + %[1]d", passed.Milliseconds()))
	brokerURL := instance.StartBroker(t).URL
	restoreFleet(t, brokerURL, must(os.ReadFile(storedLimits(t, name+"-fleet.json")))(t), passed)

	process := must(json.Marshal(map[string]any{
		"command": []string{testenv.Program(t, "python3"), storedLimits(t, "app.py")},
		"env":     map[string]string{"CODE": "new", "PYTHONPATH": testenv.File(t, "sdk/python"), "PYTHONDONTWRITEBYTECODE": "1"},
	}))(t)
	a := instance.Start(t, instance.Setup{
		URL: brokerURL, Top: fmt.Sprintf("store: {url: %q}", url),
		Pools: fmt.Sprintf("work: {mode: process, workers: 1, concurrency: 4, store: true, start_timeout: 2m, process: %s}", process),
	})
	instance.Command(t, nil, "dlq", "import", storedLimits(t, name+"-queue.jsonl"), "--url", brokerURL).Want(t, 0)
	a.Look(0, "job", "signal", "being-replaced", "next", `"a"`)
	a.Look(0, "job", "signal", "race", "ada", "30")
	testenv.Eventually(t, "the race has noted the third bid, and waits for its deadline", func() bool {
		return storetest.CountRows(t, db, "magne_step WHERE name LIKE 'step:note%'") == 3 && storetest.CountRows(t, db, "magne_suspended WHERE job = 'race'") == 1 &&
			storetest.CountRows(t, db, "magne_job WHERE id = 'race' AND state = 'waiting'") == 1
	})
	storetest.Exec(t, db, "UPDATE magne_step SET due = at WHERE name = 'sleep:deadline'")
	storetest.Exec(t, db, "UPDATE magne_suspended SET due = 1 WHERE job = 'race'")
	wantResults(t, a, map[string]string{
		"sync-2":         "new run 1 of eve",
		"sync-3":         "new run 2 of eve",
		"sync-4":         "new run 3 of eve",
		"being-replaced": "new second text",
		"race":           "eve bids 10, old note; bob bids 20, old note; ada bids 30, new note; the deadline, new note",
	})
	testStoredQuotas(t, a)
	testenv.Eventually(t, "the store has no more messages", func() bool { return storetest.CountRows(t, db, "magne_suspended") == 0 })
	want(t, "the dead letters", instance.Dial(t, brokerURL).Ready(instance.Dead("work")), 0)
}

// testStoredQuotas checks that the release's starts still count. Each quota allows two, and only bob has one left.
func testStoredQuotas(t *testing.T, a *instance.App) {
	for _, id := range []string{"bob-2", "bob-3"} {
		a.Look(0, "publish", "--queue", "work", "--id", id, "report", "a report", "--kwarg", "customer=bob")
		awaitStatus(t, a, id, func(r jobstore.Record) bool { return r.State.Final() || len(r.WaitsFor) > 0 })
	}
	wantResults(t, a, map[string]string{"bob-2": "new a report for bob"})
	for _, id := range []string{"newsletter-3", "newsletter-4", "ada-3", "ada-4", "bob-3"} {
		want(t, "the state of "+id, must(jobsOf(a).Get(t.Context(), id))(t).State, jobstore.Waiting)
	}
	a.Look(0, "throttle", "reset", "task:newsletter")
	a.Look(0, "throttle", "reset", "task:report")
	wantResults(t, a, map[string]string{
		"newsletter-3": "new issue 3 for Müller 😀",
		"newsletter-4": "new issue 4 for Müller 😀",
		"ada-3":        "new report 3 for ada",
		"ada-4":        "new corrected report 4 for ada",
		"bob-3":        "new a report for bob",
	})
}

// restoreFleet gives a new broker the stored state of a fleet, with all its times moved.
func restoreFleet(t *testing.T, url string, stored []byte, passed time.Duration) {
	t.Helper()
	state := movedBy(passed, instance.Decode[any](t, string(stored)))
	p := &broker.Publication{Exchange: fleet.Exchange, RoutingKey: "leader", Body: must(json.Marshal(state))(t)}
	p.Type = "state"
	session := must(amqp.Dialer{URL: url}.Dial(t.Context()))(t)
	defer session.Close(t.Context())
	if err := session.Apply(t.Context(), fleet.Topology()); err != nil {
		t.Fatal(err)
	}
	if err := broker.PublishAndWait(t.Context(), session, p); err != nil {
		t.Fatal(err)
	}
}

package jobstore

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

// The tests in this file finish the jobs that release 0.7.0 has left queued with a record, shared by two sends,
// and suspended after a race. app.js in their folder has the tasks. A result says "old" for the work of that
// release, and "new" for that of today's code.

func storedQueued(t *testing.T, name string) string {
	t.Helper()
	return testenv.File(t, "test/surface/stored/queued/"+name)
}

func TestStoredQueuedJobsInSQLiteFinish(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "jobs.db")
	if err := os.WriteFile(path, must(os.ReadFile(storedQueued(t, "sqlite.db")))(t), 0o600); err != nil {
		t.Fatal(err)
	}
	testStoredQueuedJobs(t, "sqlite:"+path, "sqlite")
}

// testStoredQueuedJobsInPostgres loads the dump into the schema public.
func testStoredQueuedJobsInPostgres(t *testing.T, url string) {
	storetest.Exec(t, storetest.Open(t, url), string(must(os.ReadFile(storedQueued(t, "postgres.sql")))(t)))
	testStoredQueuedJobs(t, url, "postgres")
}

func testStoredQueuedJobs(t *testing.T, url, name string) {
	moveAndCompare(t, storetest.Open(t, url), must(os.ReadFile(storedQueued(t, name+".jsonl")))(t))
	process := must(json.Marshal(map[string]any{
		"command": []string{testenv.Program(t, "node"), upgradedApp(t, storedQueued(t, "app.js"))},
		"env":     map[string]string{"CODE": "new", "SDK": testenv.File(t, "sdk/node")},
	}))(t)
	brokerURL := instance.StartBroker(t).URL
	a := instance.Start(t, instance.Setup{
		URL: brokerURL, Top: fmt.Sprintf("store: {url: %q}", url),
		Pools: fmt.Sprintf("work: {mode: process, workers: 1, store: true, start_timeout: 2m, process: %s}", process),
	})
	instance.Command(t, nil, "dlq", "import", storedQueued(t, name+"-queue.jsonl"), "--url", brokerURL).Want(t, 0)
	a.Settled("work", 5) // three mails, the shared job and its duplicate

	races := map[string]string{
		"abort-paid":     "AbortError, old reminder, old payment, new shipment",
		"plain-paid":     "old reminder, old payment, new shipment",
		"convert-paid":   "old reminder, old payment, new shipment", // the loser holds the signal that the last wait needs
		"consume-paid":   "old reminder, noted old payment, new payment, new shipment",
		"convert-unpaid": "old reminder, new payment, new shipment",
	}
	a.Look(0, "job", "signal", "consume-paid", "paid", `"new payment"`)
	a.Look(0, "job", "signal", "convert-unpaid", "paid", `"new payment"`)
	for id := range races {
		a.Look(0, "job", "signal", id, "next", "null")
	}
	wantResults(t, a, races)
	wantResults(t, a, map[string]string{
		"mail-1": "new mail 1 for Müller 😀",
		"mail-3": "new mail 3 for Müller 😀",
		"shared": "new scan 1 of films",
	})
	want(t, "the state of mail-2", must(jobsOf(a).Get(t.Context(), "mail-2"))(t).State, store.Cancelled)
	instance.Dial(t, brokerURL).Holds(instance.Dead("work"), 1)
	instance.Contains(t, a.Look(0, "publish", "--queue", "work", "--wait", "scan", "books"), "new scan 2 of books")
}

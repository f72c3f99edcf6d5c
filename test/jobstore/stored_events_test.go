package jobstore

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// The tests in this file finish what release 0.8.0 has left: the retry of an event, the dead letter of another
// event, and a job whose failed attempt has a traceback. app.py in their folder has the tasks.

func storedEvents(t *testing.T, name string) string {
	t.Helper()
	return testenv.File(t, "test/surface/stored/events/"+name)
}

func TestStoredEventsInSQLiteFinish(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "jobs.db")
	writeFile(t, path, must(os.ReadFile(storedEvents(t, "sqlite.db")))(t))
	testStoredEvents(t, "sqlite:"+path, "sqlite")
}

// testStoredEventsInPostgres loads the dump into the schema public.
func testStoredEventsInPostgres(t *testing.T, url string) {
	storetest.Exec(t, storetest.Open(t, url), string(must(os.ReadFile(storedEvents(t, "postgres.sql")))(t)))
	testStoredEvents(t, url, "postgres")
}

func testStoredEvents(t *testing.T, url, name string) {
	db := storetest.Open(t, url)
	moveAndCompare(t, db, must(os.ReadFile(storedEvents(t, name+".jsonl")))(t))
	storetest.Age(t, db, time.Minute) // the retry was due when it was exported
	journal := filepath.Join(t.TempDir(), "journal")
	process := must(json.Marshal(map[string]any{
		"command": []string{testenv.Program(t, "python3"), "-B", upgradedApp(t, storedEvents(t, "app.py"))},
		"env":     map[string]string{"JOURNAL": journal, "PYTHONPATH": testenv.File(t, "sdk/python")},
	}))(t)
	brokerURL := instance.StartBroker(t).URL
	a := instance.Start(t, instance.Setup{
		URL: brokerURL, Top: fmt.Sprintf("store: {url: %q}", url),
		Pools: fmt.Sprintf("work: {mode: process, workers: 1, store: true, events: on_event, start_timeout: 2m, process: %s}", process),
	})
	instance.Contains(t, a.Look(0, "job", "status", "invoice-1"), `raise ValueError(f"no address for {customer}")`)

	a.Look(0, "dlq", "import", storedEvents(t, name+"-queue.jsonl"))
	a.Settled("work", 2)
	wantResults(t, a, map[string]string{"invoice-1": "invoice for Müller 😀 in attempt 2"})

	a.Look(0, "dlq", "import", storedEvents(t, name+"-dead.jsonl"))
	instance.Contains(t, a.Look(0, "dlq", "show", "work"), `to exchange "shop" with routing key "order.dead"`, "unknown customer")
	a.Look(0, "dlq", "replay", "work", "--all")
	a.Settled("work", 3)

	var got []eventRun
	for line := range strings.Lines(string(must(os.ReadFile(journal))(t))) {
		var run eventRun
		want(t, "the error of decoding the journal", json.Unmarshal([]byte(line), &run), nil)
		got = append(got, run)
	}
	if diff := cmp.Diff([]eventRun{storedEventRun("retried", 2), storedEventRun("dead", 1)}, got); diff != "" {
		t.Errorf("the runs of the events (-want +got):\n%s", diff)
	}
}

// eventRun is what the task of an event has received.
type eventRun struct {
	Event   map[string]string
	Attempt int
	Headers map[string]string
}

// storedEventRun returns a run with the body, the route and the properties that app.py has published.
func storedEventRun(order string, attempt int) eventRun {
	return eventRun{
		Event:   map[string]string{"order": order},
		Attempt: attempt,
		Headers: map[string]string{
			"amqp-exchange":       "shop",
			"amqp-routing-key":    "order." + order,
			"amqp-message-id":     "message-" + order,
			"amqp-type":           "OrderPaid",
			"amqp-correlation-id": "checkout-7",
			"amqp-reply-to":       "shop.replies",
			"amqp-content-type":   "application/json",
			"amqp-app-id":         "shop",
			"amqp-timestamp":      "1000000000",
			"customer":            "Müller 😀",
			"magne-queue":         "work",
			"x-attempt":           "9",
		},
	}
}

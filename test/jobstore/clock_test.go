package jobstore

import (
	"database/sql"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

const (
	clocksDiffer = "the clocks of the job store and of this machine differ"
	clocksAgree  = "the clocks of the job store and of this machine agree again"
)

// withOwnClock returns the URL of a new schema whose functions take precedence over PostgreSQL's.
func withOwnClock(t *testing.T, url string) string {
	return url + storetest.NewSchema(t, storetest.Open(t, url)) + ",pg_catalog"
}

// setClock sets the clock of a schema from withOwnClock. Each reading takes the given time.
func setClock(t *testing.T, db *sql.DB, ahead, takes time.Duration) {
	storetest.Exec(t, db, fmt.Sprintf(`CREATE OR REPLACE FUNCTION statement_timestamp() RETURNS timestamptz STABLE LANGUAGE sql AS $$
		SELECT pg_catalog.statement_timestamp() + interval '%[1]f s'
		FROM pg_sleep_until(pg_catalog.statement_timestamp() + interval '%[2]f s') $$`, ahead.Seconds(), takes.Seconds()))
}

func TestDatabaseClock(t *testing.T) {
	t.Parallel()
	server := testenv.StartPostgres(t)
	sdk := testenv.File(t, "sdk/python")
	for name, test := range map[string]func(t *testing.T, url string){
		"slow":      testSlowDatabaseWithEqualClock,
		"corrected": testCorrectedClock,
		"ahead":     func(t *testing.T, url string) { testJobsWithClock(t, url, 2*time.Minute, instance.Program(t), sdk) },
		"behind":    func(t *testing.T, url string) { testJobsWithClock(t, url, -2*time.Minute, instance.Program(t), sdk) },
		"equal, with the previous release and its SDK": func(t *testing.T, url string) {
			testenv.Extended(t)
			release := instance.Release(t)
			testJobsWithClock(t, url, 0, filepath.Join(release, "magne-actors"), filepath.Join(release, "sdk/python"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, withOwnClock(t, server.URL))
		})
	}
}

// loggingStore returns a running store and its log.
func loggingStore(t *testing.T, db *sql.DB) (*jobstore.Store, *instance.Output) {
	log := new(instance.Output)
	return storetest.Start(t, db, jobstore.Options{Logger: slog.New(slog.NewTextHandler(log, nil))}), log
}

func testSlowDatabaseWithEqualClock(t *testing.T, url string) {
	db := storetest.Open(t, url)
	setClock(t, db, 0, 0)
	s, log := loggingStore(t, db)
	storetest.Finish(s, storetest.Claim(t, s, jobstore.Job{ID: "a", Key: "k"}, jobstore.Run), jobstore.Outcome{State: jobstore.Done})
	limit := must(s.Get(t.Context(), "a"))(t).Started.Add(-2 * time.Second)
	setClock(t, db, 0, 1200*time.Millisecond)
	want(t, "the offset", must(s.MeasureClock(t.Context()))(t), 0)
	storetest.Claim(t, s, jobstore.Job{ID: "b", Key: "k", Sent: limit.Add(-time.Millisecond)}, jobstore.Covered)
	storetest.Claim(t, s, jobstore.Job{ID: "c", Key: "k", Sent: limit}, jobstore.Run)
	want(t, "the log reports a difference", strings.Contains(log.String(), clocksDiffer), false)
}

func testCorrectedClock(t *testing.T, url string) {
	db := storetest.Open(t, url)
	setClock(t, db, time.Hour, 0)
	s, log := loggingStore(t, db)
	instance.Contains(t, log.String(), clocksDiffer)
	for _, id := range []string{"a", "b"} {
		storetest.Finish(s, storetest.Claim(t, s, jobstore.Job{ID: id, Key: "k", Sent: time.Now()}, jobstore.Run), jobstore.Outcome{State: jobstore.Done})
	}
	storetest.Claim(t, s, jobstore.Job{ID: "redundant", Key: "k", Sent: time.Now().Add(-10 * time.Minute)}, jobstore.Covered)
	setClock(t, db, 0, 0)
	testenv.Eventually(t, "the store notices the correction", func() bool { return strings.Contains(log.String(), clocksAgree) })
	storetest.Claim(t, s, jobstore.Job{ID: "c", Key: "k", Sent: time.Now()}, jobstore.Run)
}

const clockTasks = `
import os
from magne_actors import Discard, Worker

worker = Worker()

@worker.task(unique="arg:0")
def reindex(product: int) -> None:
    pass

@worker.task
def need(path: str) -> None:
    if not os.path.exists(path):
        raise Discard("the file is missing")

worker.run()
`

const sendUnlessPending = `
import sys
from magne_actors import Jobs

Jobs(sys.argv[1], queue="work").options(id=sys.argv[2], unless_pending=True).send("need", sys.argv[2])
`

// testJobsWithClock starts this version and another program on one database, and lets each run the same jobs.
func testJobsWithClock(t *testing.T, url string, ahead time.Duration, other, sdk string) {
	python := testenv.Program(t, "/usr/bin/python3") // it can import Debian's pika
	setClock(t, storetest.Open(t, url), ahead, 0)
	r := instance.Dial(t, instance.StartBroker(t).URL)
	var apps []*instance.App
	for _, program := range []string{instance.Program(t), other} {
		a := instance.Setup{URL: r.URL, Top: fmt.Sprintf("store: {url: %q}", url), Pools: fmt.Sprintf(
			"work: {store: true, mode: process, workers: 1, process: {command: [python3, tasks.py], env: {PYTHONPATH: %q}}}", sdk,
		)}.Write(t)
		want(t, "the error", os.WriteFile(filepath.Join(a.Dir, "tasks.py"), []byte(clockTasks), 0o600), nil)
		a.Process = instance.Follow(t, instance.Prepare(a.Dir, program, "run", "-c", a.Config))
		a.Healthy()
		a.Look(0, "pause", "work")
		apps = append(apps, a)
	}
	for i, a := range apps {
		a.Look(0, "resume", "work")
		a.Look(0, "publish", "--id", fmt.Sprint("unique", i), "reindex", "17")
		awaitRecords(t, a, jobstore.Filter{Task: "reindex", State: jobstore.Done}, i+1)

		id := fmt.Sprint("again", i)
		send := instance.Prepare(a.Dir, python, "-c", sendUnlessPending, r.URL, id)
		send.Env = append(send.Env, "PYTHONPATH="+sdk)
		if out, err := send.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		testPlainSendAfterFailure(t, a, r, id)
		testOrderOfReplayAndCancel(t, a, r, fmt.Sprint("replayed", i))
		a.Look(0, "pause", "work")
		want(t, "the log reports a difference", strings.Contains(a.Stderr.String(), clocksDiffer), ahead != 0)
	}
	report := instance.Command(t, nil, "doctor", "-c", apps[0].Config, "-o", "json").Stdout
	instance.Contains(t, report, "can be used")
	want(t, "doctor reports a clock that is ahead", strings.Contains(report, "s ahead of this machine's"), ahead > 0)
	want(t, "doctor reports a clock that is behind", strings.Contains(report, "s behind this machine's"), ahead < 0)
}

func testPlainSendAfterFailure(t *testing.T, a *instance.App, r *instance.Queues, id string) {
	awaitRecords(t, a, jobstore.Filter{IDPrefix: id, State: jobstore.Failed}, 1)
	r.Take(instance.Dead("work"), 1)
	later := time.Now().Add(4 * time.Second)
	r.Publish("work", amqp091.Publishing{MessageId: id, Timestamp: later, Body: []byte(`{"task": "need", "args": ["/"]}`)})
	awaitRecords(t, a, jobstore.Filter{IDPrefix: id, State: jobstore.Done}, 1)
}

func testOrderOfReplayAndCancel(t *testing.T, a *instance.App, r *instance.Queues, id string) {
	file := filepath.Join(a.Dir, id)
	a.Look(4, "publish", "--id", id, "--wait", "need", file)
	want(t, "the error", os.WriteFile(file, nil, 0o600), nil)
	a.Look(0, "pause", "work")
	a.Look(0, "dlq", "replay", "work", "--id", id, "--yes")
	a.Look(0, "job", "cancel", id)
	a.Look(0, "resume", "work")
	r.Holds(instance.Dead("work"), 1)
	awaitRecords(t, a, jobstore.Filter{IDPrefix: id, State: jobstore.Cancelled}, 1)

	a.Look(0, "dlq", "replay", "work", "--id", id, "--yes")
	awaitRecords(t, a, jobstore.Filter{IDPrefix: id, State: jobstore.Done}, 1)
}

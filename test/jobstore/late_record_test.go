package jobstore

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

func TestCommandsOnARetryWhoseFailureIsNotRecorded(t *testing.T) {
	t.Parallel()
	t.Run("SQLite", func(t *testing.T) { testLateRecords(t, "sqlite:"+filepath.Join(t.TempDir(), "jobs.db")) })
	t.Run("PostgreSQL", func(t *testing.T) {
		testenv.Extended(t)
		testLateRecords(t, testenv.StartPostgres(t).URL)
	})
}

// testLateRecords acts as another instance, which has published a retry and then is slow or has crashed.
func testLateRecords(t *testing.T, database string) {
	const recorded, leaseExpired = "state = 'waiting'", "until = updated"
	url := instance.StartBroker(t).URL
	a := instance.Start(t, instance.Setup{URL: url, Top: fmt.Sprintf("store: {url: %q}", database), Pools: "work: {store: true, tasks: {hello: {builtin: echo}}}"})
	a.Look(0, "pause", "work")
	db := storetest.Open(t, database)
	session := must(amqp.Dialer{URL: url}.Dial(t.Context()))(t)
	defer session.Close(t.Context())
	want(t, "the error", new(delayqueue.Declarer).Declare(t.Context(), session, "work", time.Hour), nil)
	for i, c := range []struct {
		command, prints string
		delay           time.Duration
		update          string
		state           store.State
	}{
		{"delayed cancel --all", "cancelled 1 retry", time.Hour, recorded, store.Cancelled},
		{"delayed cancel --all", "cancelled 1 retry", time.Hour, leaseExpired, store.Cancelled},
		{"queue purge work", "1 message gone", 0, recorded, store.Cancelled},
		{"queue purge work", "1 message gone", 0, leaseExpired, store.Cancelled},
		{"delayed reschedule --all --in 2h", "rescheduled 1 of 1", time.Hour, recorded, store.Waiting},
	} {
		id := fmt.Sprint("job-", i)
		now := time.Now()
		storetest.Exec(t, db, fmt.Sprintf(`INSERT INTO magne_job (id, state, version, claim, queue, task, attempt, started, updated, until)
VALUES ('%s', 'running', 1, 1, 'work', 'hello', 1, %d, %[2]d, %d)`, id, now.Add(-time.Minute).UnixMilli(), now.Add(time.Hour).UnixMilli()))
		retry := &broker.Publication{RoutingKey: "work", Body: []byte(`{"task": "hello"}`)}
		retry.MessageID = id
		retry.Headers = map[string]any{job.HeaderAttempt: int64(2), job.HeaderError: "failed"}
		delayqueue.Postpone(retry, "work", now.Add(c.delay), now)
		want(t, "the error", broker.PublishAndWait(t.Context(), session, retry), nil)

		args := append(strings.Fields(c.command), "--yes", "-c", a.Config)
		instance.Contains(t, instance.Command(t, nil, args...).Want(t, 75).Stderr, "has not been recorded yet")
		storetest.Exec(t, db, fmt.Sprintf("UPDATE magne_job SET %s WHERE id = '%s'", c.update, id))
		instance.Contains(t, instance.Command(t, nil, args...).Want(t, 0).Stdout, c.prints)
		record := must(jobsOf(a).Get(t.Context(), id))(t)
		want(t, c.command+" after "+c.update, record.State, c.state)
		want(t, "the record has a new due time", record.Due.Sub(now) > 90*time.Minute, c.state == store.Waiting)
	}
}

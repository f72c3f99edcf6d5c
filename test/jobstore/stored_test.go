package jobstore

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/task"
)

// The tests in this file read the databases that release 0.3.0 has written. make.sh in their folder
// describes them.

func stored(t *testing.T, name string) []byte {
	t.Helper()
	return must(os.ReadFile(testenv.File(t, "test/surface/stored/database/"+name)))(t)
}

func TestStoredSQLite(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "jobs.db")
	if err := os.WriteFile(path, stored(t, "sqlite.db"), 0o600); err != nil {
		t.Fatal(err)
	}
	testStored(t, storetest.Open(t, "sqlite:"+path), "sqlite.jsonl")
}

// testStoredPostgres loads the dump into the schema public.
func testStoredPostgres(t *testing.T, url string) {
	storetest.Exec(t, storetest.Open(t, url), string(stored(t, "postgres.sql"))) // it changes the settings of its connection
	testStored(t, storetest.Open(t, url), "postgres.jsonl")
}

func testStored(t *testing.T, db *sql.DB, records string) {
	s, ctx := must(jobstore.Open(t.Context(), db, jobstore.Options{}))(t), t.Context()
	var states []jobstore.State
	for line := range strings.Lines(string(stored(t, records))) {
		var old, got map[string]any
		_ = json.Unmarshal([]byte(line), &old) // a mistake shows in the comparison
		r := must(s.Get(ctx, fmt.Sprint(old["id"])))(t)
		_ = json.Unmarshal(must(json.Marshal(r))(t), &got)
		if diff := cmp.Diff(old, got); diff != "" {
			t.Errorf("-stored +read:\n%s", diff)
		}
		states = append(states, r.State)
	}
	for _, state := range jobstore.States() {
		want(t, "there is a record in the state "+string(state), slices.Contains(states, state), true)
	}
	want(t, "listed records", len(must(s.List(ctx, jobstore.Filter{}))(t).Jobs), 12)

	// Move the records to the present, and then 100 days into the past.
	var newest int64
	if err := db.QueryRowContext(ctx, "SELECT MAX(updated) FROM magne_job").Scan(&newest); err != nil {
		t.Fatal(err)
	}
	storetest.Age(t, db, time.Until(time.UnixMilli(newest)))
	t.Run("in use", func(t *testing.T) { testStoredInUse(t, db) })
	storetest.Age(t, db, 100*day)
	want(t, "records that outlast 100 days", storetest.Remaining(t, s), "cancelled-early delayed-chain")
}

// testStoredInUse checks that the stored records still decide about jobs, and that the row of the
// outbox becomes the same message as in the release.
func testStoredInUse(t *testing.T, db *sql.DB) {
	url, ctx := startBroker(t), storetest.Context(t)
	admin := must(amqp.Dialer{URL: url}.Admin(ctx))(t)
	defer admin.Close(ctx)
	double := magne.Func[int, any]{Name: "double", Queue: "work"}
	o := options(t, url, db)
	o.Configure = func(o *actors.Options) {
		o.Outboxes = []actors.Outbox{{Name: "shop", DB: db, SendTo: []string{"mail"}}}
	}
	_ = start(t, url, db, magne.Job[int]{Name: "mail"}.Do(func(context.Context, int) error { return nil })).Stop(ctx) // creates the queue
	m := must(magne.Start(ctx, o, double.Do(func(context.Context, int) (any, error) { return "it ran again", nil })))(t)
	defer func() { _ = m.Stop(ctx) }()

	_, err := double.Call(ctx, m, 1, magne.ID("cancelled"))
	storetest.WantError(t, err, "was cancelled")
	_, err = double.Call(ctx, m, 5, magne.ID("done"))
	storetest.WantError(t, err, "already used")
	result := must(m.Call(ctx, "work", &task.Message{Name: "double", ID: "done", Args: []byte("[2]"), Kwargs: []byte(`{"note": "Müller & \"Co\" 😀"}`)}))(t)
	want(t, "the duplicate gets the stored result", strings.Contains(string(result), "note"), true)

	var got []*broker.Delivery
	testenv.Eventually(t, "the row is published", func() bool { got = must(admin.Peek(ctx, "mail", 1))(t); return len(got) == 1 })
	old, again := must(dlq.Decode(stored(t, "outbox.jsonl")))(t), must(dlq.Decode(must(dlq.Encode(got[0]))(t)))(t)
	want(t, "the message says when its old row was written", again.Headers["x-magne-written"] != nil, true)
	delete(again.Headers, "x-magne-written")
	if diff := cmp.Diff(old, again, cmpopts.IgnoreTypes(time.Time{}), cmpopts.IgnoreMapEntries(func(name string, _ any) bool {
		return strings.HasPrefix(name, "x-") && !strings.HasPrefix(name, "x-magne") // added by the broker
	})); diff != "" {
		t.Errorf("-stored +published:\n%s", diff)
	}
}

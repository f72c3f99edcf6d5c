package jobstore

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// heldStore is a store in PostgreSQL in which the test can hold up statements.
type heldStore struct {
	*jobstore.Store
	t     *testing.T
	name  string
	admin *sql.DB
}

func newHeldStore(t *testing.T, server *testenv.Database, connections int) *heldStore {
	first := storetest.Open(t, server.URL)
	schema := storetest.NewSchema(t, first)
	_ = first.Close()
	h := &heldStore{t: t, name: schema[len("&search_path="):], admin: storetest.Open(t, server.URL+schema)}
	db := storetest.Open(t, server.URL+schema+"&application_name="+h.name)
	db.SetMaxOpenConns(connections)
	h.Store = storetest.Start(t, db, jobstore.Options{Lease: time.Hour})
	return h
}

// hold makes each write of a row that contains "held" wait until release is called.
func (h *heldStore) hold(table string) (release func()) {
	storetest.Exec(h.t, h.admin, `CREATE TABLE gate ();
		CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS
		  'BEGIN IF CAST(NEW AS TEXT) LIKE ''%held%'' THEN PERFORM FROM gate; END IF; RETURN NEW; END';
		CREATE TRIGGER hold BEFORE INSERT OR UPDATE ON `+table+` FOR EACH ROW EXECUTE FUNCTION hold()`)
	tx := must(h.admin.BeginTx(h.t.Context(), nil))(h.t)
	must(tx.ExecContext(h.t.Context(), "LOCK gate"))(h.t)
	return func() { _ = tx.Rollback() }
}

func (h *heldStore) waiting() int {
	return storetest.CountRows(h.t, h.admin, "pg_stat_activity WHERE wait_event_type = 'Lock' AND application_name = '"+h.name+"'")
}

func (h *heldStore) awaitWaiting(n int) {
	testenv.Eventually(h.t, "the statements are held up", func() bool { return h.waiting() >= n })
}

// runsPlainJob also checks that the job's lease is renewed.
func (h *heldStore) runsPlainJob() {
	c := storetest.Claim(h.t, h.Store, jobstore.Job{ID: "plain"}, jobstore.Run)
	c.SetProgress(50, "") // makes the renewal due
	h.Renew(h.t.Context(), []*jobstore.Claim{c})
	want(h.t, "renewed leases", storetest.CountRows(h.t, h.admin, "magne_job WHERE id = 'plain' AND progress IS NOT NULL"), 1)
	want(h.t, "the outcome is written", storetest.Finish(h.Store, c, jobstore.Outcome{State: jobstore.Done}), true)
}

// testWritesOfOtherJobs holds up one write of each kind, and then does the same for another job and runs a plain one.
func testWritesOfOtherJobs(t *testing.T, server *testenv.Database) {
	ctx := t.Context()
	for _, c := range []struct {
		name, table string
		// prepare returns the write for the job or key with this name.
		prepare func(h *heldStore, name string) func() error
	}{
		{"unique key", "magne_key", func(h *heldStore, name string) func() error {
			return func() error { _, _, err := h.Claim(ctx, jobstore.Job{ID: name, Key: name}); return err }
		}},
		{"quota", "magne_start", func(h *heldStore, name string) func() error {
			q := jobrecord.Quota{Throttle: "api", Key: name, Starts: 1, Period: time.Hour}
			return func() error { _, _, err := h.CountStart(ctx, q); return err }
		}},
		{"cancellation", "magne_job", func(h *heldStore, name string) func() error {
			return func() error { _, err := h.Cancel(ctx, name); return err }
		}},
		{"resumed job", "magne_step", func(h *heldStore, name string) func() error {
			suspended := make(chan bool, 1)
			u := jobstore.Suspension{Waits: []jobstore.Wait{{StepKey: jobstore.StepKey{Name: "pause", Kind: jobstore.StepSleep}, Number: 1}}}
			h.Suspend(storetest.Claim(h.t, h.Store, jobstore.Job{ID: name}, jobstore.Run), u, func(written bool) { suspended <- written })
			want(h.t, "suspended", <-suspended, true)
			resumed := storetest.Claim(h.t, h.Store, jobstore.Job{ID: name}, jobstore.Run)
			return func() error { _, err := h.LoadSteps(ctx, resumed); return err }
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHeldStore(t, server, 4)
			held := c.prepare(h, "held")
			other := c.prepare(h, "other")
			release := h.hold(c.table)
			result := make(chan error, 1)
			go func() { result <- held() }()
			h.awaitWaiting(1)
			want(t, "the other job's error", other(), nil)
			h.runsPlainJob()
			release()
			want(t, "the error of the write that was held up", <-result, nil)
		})
	}
	t.Run("step", func(t *testing.T) { testHeldStep(t, newHeldStore(t, server, 4)) })
	t.Run("more keys than connections", func(t *testing.T) { testManyHeldKeys(t, newHeldStore(t, server, 4)) })
}

// testHeldStep ends an attempt while its step is being written. Only that job may wait for the step.
func testHeldStep(t *testing.T, h *heldStore) {
	c := storetest.Claim(t, h.Store, jobstore.Job{ID: "held"}, jobstore.Run)
	release := h.hold("magne_step")
	stopped, stop := context.WithCancel(t.Context())
	stop()
	_, err := h.RecordStep(stopped, c, jobstore.StepKey{Name: "pay", Kind: jobstore.StepFunction}, 1, []byte("1"))
	storetest.WantError(t, err, "canceled")
	h.awaitWaiting(1)
	h.runsPlainJob()
	ended := make(chan bool, 1)
	h.Finish(c, jobstore.Outcome{State: jobstore.Waiting}, func(written bool) { ended <- written })
	select {
	case <-ended:
		t.Fatal("the attempt has ended before its step was written")
	case <-time.After(300 * time.Millisecond):
	}
	release()
	want(t, "the outcome is written", <-ended, true)
	next := storetest.Claim(t, h.Store, jobstore.Job{ID: "held"}, jobstore.Run)
	want(t, "steps of the next attempt", len(must(h.LoadSteps(t.Context(), next))(t)), 1)
}

func testManyHeldKeys(t *testing.T, h *heldStore) {
	release := h.hold("magne_key")
	var claims sync.WaitGroup
	for i := range 50 {
		claims.Go(func() {
			_, _, err := h.Claim(t.Context(), jobstore.Job{ID: fmt.Sprint(i), Key: fmt.Sprint("held", i)})
			want(t, "the claim's error", err, nil)
		})
	}
	h.awaitWaiting(2)
	h.runsPlainJob()
	want(t, "connections that wait for keys", h.waiting(), 2)
	release()
	claims.Wait()
}

// testContendedKeys has two instances with that many connections each compete for a few unique keys and quotas.
func testContendedKeys(t *testing.T, url string, connections int) {
	const keys, quota = 3, 7
	var holders, starts [keys]atomic.Int64
	var instances []*jobstore.Store
	for range 2 {
		db := storetest.Open(t, url)
		db.SetMaxOpenConns(connections)
		instances = append(instances, storetest.Start(t, db, jobstore.Options{Lease: time.Hour}))
	}
	var jobs sync.WaitGroup
	for i := range 120 {
		jobs.Go(func() {
			s := instances[i%2]
			key := fmt.Sprint(i % keys)
			_, decision, err := s.Claim(t.Context(), jobstore.Job{ID: fmt.Sprint(i), Key: key})
			want(t, "the claim's error", err, nil)
			if decision == jobstore.Run {
				holders[i%keys].Add(1)
			}
			start, _, err := s.CountStart(t.Context(), jobrecord.Quota{Throttle: "api", Key: key, Starts: quota, Period: time.Hour})
			want(t, "the start's error", err, nil)
			if start.Number > 0 {
				starts[i%keys].Add(1)
			}
		})
	}
	jobs.Wait()
	for i := range keys {
		want(t, "holders of a unique key", holders[i].Load(), 1)
		want(t, "starts of a quota", starts[i].Load(), quota)
	}
}

func TestConcurrentWritesInPostgres(t *testing.T) {
	t.Parallel()
	server := testenv.StartPostgres(t)
	admin := storetest.Open(t, server.URL)
	testWritesOfOtherJobs(t, server)
	for _, connections := range []int{1, 3, 8} {
		t.Run(fmt.Sprint("contended keys with a pool of ", connections), func(t *testing.T) {
			testContendedKeys(t, server.URL+storetest.NewSchema(t, admin), connections)
		})
	}
	t.Run("contended keys behind PgBouncer", func(t *testing.T) {
		testContendedKeys(t, startPgBouncer(t, server)("postgres"), 8)
	})
}

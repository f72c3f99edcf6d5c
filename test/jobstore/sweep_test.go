package jobstore

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

const day = 24 * time.Hour

// age moves all times of all records into the past.
func age(t *testing.T, db *sql.DB, by time.Duration) {
	t.Helper()
	exec(t, db, fmt.Sprintf(`UPDATE magne_job SET updated = updated - (%[1]d), started = started - (%[1]d), cancelled = cancelled - (%[1]d),
		until = CASE WHEN until = 0 THEN 0 ELSE until - (%[1]d) END`, by.Milliseconds()))
}

// remaining sweeps, and returns the ids of the records that are left.
func remaining(t *testing.T, s *store.Store) string {
	t.Helper()
	must(s.Sweep(t.Context()))(t)
	var ids []string
	for _, r := range must(s.List(t.Context(), store.Filter{}))(t).Jobs {
		ids = append(ids, r.ID)
	}
	slices.Sort(ids)
	return strings.Join(ids, " ")
}

func testSweepOfCancellations(t *testing.T, db *sql.DB) {
	s, ctx := running(t, db, store.Options{}), t.Context()
	claim(t, s, store.Job{ID: "crashed"}, store.Run)
	finish(s, claim(t, s, store.Job{ID: "retry"}, store.Run), store.Outcome{State: store.Waiting})
	released := claim(t, s, store.Job{ID: "released"}, store.Run)
	for _, id := range []string{"crashed", "retry", "released", "delayed", "arrived"} {
		must(s.Cancel(ctx, id))(t)
	}
	finish(s, released, store.Outcome{State: store.Waiting})
	finish(s, store.Unclaimed(store.Job{ID: "arrived"}, false), store.Outcome{State: store.Cancelled, Error: &store.Failure{Reason: "cancelled"}})
	age(t, db, 366*day)
	want(t, "after the longest delay", remaining(t, s), "crashed delayed released retry")
	claim(t, s, store.Job{ID: "delayed"}, store.WasCancelled)
	age(t, db, 31*day)
	want(t, "after keep_failed more", remaining(t, s), "")
}

func testSweepOfChains(t *testing.T, db *sql.DB) {
	s := running(t, db, store.Options{})
	run := func(id, queue string, o store.Outcome) {
		finish(s, claim(t, s, store.Job{ID: id, Queue: queue}, store.Run), o)
	}
	run("early.2", "", store.Outcome{State: store.Done}) // it ends before its predecessor is recorded
	for _, id := range []string{"delayed", "done", "early", "failed", "lost", "queued"} {
		run(id, "", store.Outcome{State: store.Done, Next: id + ".2"})
	}
	run("delayed.2", "", store.Outcome{State: store.Done, Next: "own-id"})
	run("done.2", "", store.Outcome{State: store.Done})
	run("failed.2", "", store.Outcome{State: store.Failed})
	run("queued.2", "", store.Outcome{State: store.Waiting})
	run("two", "a", store.Outcome{State: store.Done})
	run("two", "b", store.Outcome{State: store.Failed})
	exec(t, db, "UPDATE magne_job SET updated = updated + 30000 WHERE id = 'early'")
	age(t, db, day+time.Second)
	want(t, "after keep", remaining(t, s), "delayed delayed.2 early failed failed.2 lost queued queued.2 two two")
	want(t, "a failed chain", describe(t, s, "failed"), "failed")
	age(t, db, 30*day)
	want(t, "after keep_failed", remaining(t, s), "delayed delayed.2 lost")
	want(t, "the current step", must(s.Get(t.Context(), "delayed"))(t).Step, "own-id")
	run("own-id", "", store.Outcome{State: store.Done})
	want(t, "when the last step has just run", remaining(t, s), "delayed delayed.2 lost own-id")
	age(t, db, 2*day)
	want(t, "when the last step has expired", remaining(t, s), "lost")
	age(t, db, 366*day)
	want(t, "after the longest delay", remaining(t, s), "")
}

func testShortKeepFailed(t *testing.T, db *sql.DB) {
	s := running(t, db, store.Options{Keep: 10 * day, KeepFailed: day})
	for id, o := range map[string]store.Outcome{"c": {State: store.Done, Next: "c.2"}, "c.2": {State: store.Failed}, "job": {State: store.Failed}} {
		finish(s, claim(t, s, store.Job{ID: id}, store.Run), o)
	}
	age(t, db, 2*day)
	want(t, "after keep_failed", remaining(t, s), "c c.2")
	age(t, db, 9*day)
	want(t, "after keep", remaining(t, s), "")
}

// fill inserts records with the ids PREFIX1 to PREFIXn. updated and until are expressions, in which n
// is the record's number.
func fill(t *testing.T, db *sql.DB, prefix string, n int, state store.State, updated, until string) {
	t.Helper()
	exec(t, db, fmt.Sprintf(`WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < %d)
		INSERT INTO magne_job (id, state, version, claim, updated, until) SELECT '%s' || n, '%s', 1, 1, %s, CAST(%s AS BIGINT) FROM numbers`,
		n, prefix, state, updated, until))
}

func testSweepOfManyPages(t *testing.T, db *sql.DB) {
	s := must(store.Open(t.Context(), db, store.Options{}))(t) // without Run, whose sweep would delete some of them
	fill(t, db, "same-time-", 1100, store.Done, "5000", "NULL")
	fill(t, db, "groups-", 1100, store.Done, "6000 + n / 7", "NULL")
	fill(t, db, "stays-", 1100, store.Waiting, "n", fmt.Sprint(time.Now().Add(day).UnixMilli()))
	fill(t, db, "behind-those-that-stay-", 3, store.Waiting, "2000", "2000")
	want(t, "deleted records", must(s.Sweep(t.Context()))(t), 2203)
	want(t, "records", rows(t, db, "magne_job"), 1100)
}

// testSweepKeepsItsPosition makes one of the old records expire behind the sweep's back. It stays only if
// the sweep does not read those records again.
func testSweepKeepsItsPosition(t *testing.T, db *sql.DB) {
	must(store.Open(t.Context(), db, store.Options{}))(t)
	fill(t, db, "sleeps-", 10_000, store.Waiting, "n", fmt.Sprint(time.Now().Add(day).UnixMilli()))
	s := running(t, db, store.Options{Keep: time.Second})
	expire := func(id string, updated int) {
		fill(t, db, id, 1, store.Waiting, fmt.Sprint(updated), "0")
		testenv.Eventually(t, id+" is deleted", func() bool { return rows(t, db, "magne_job WHERE id = '"+id+"1'") == 0 })
	}
	expire("first", 20_000)
	exec(t, db, "UPDATE magne_job SET until = 0 WHERE id = 'sleeps-1'")
	expire("second", 30_000)
	expire("third", 40_000)
	want(t, "records after regular sweeps", rows(t, db, "magne_job"), 10_000)
	want(t, "records that a sweep from the beginning deletes", must(s.Sweep(t.Context()))(t), 1)
}

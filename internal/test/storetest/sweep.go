package storetest

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

const day = 24 * time.Hour

// Age moves all times of all records into the past.
func Age(t *testing.T, db *sql.DB, by time.Duration) {
	t.Helper()
	Exec(t, db, fmt.Sprintf(`UPDATE magne_job SET updated = updated - (%[1]d), started = started - (%[1]d), cancelled = cancelled - (%[1]d),
		until = CASE WHEN until = 0 THEN 0 ELSE until - (%[1]d) END`, by.Milliseconds()))
}

// Remaining sweeps, and returns the ids of the records that are left.
func Remaining(t *testing.T, s *jobstore.Store) string {
	t.Helper()
	Must(s.Sweep(t.Context()))(t)
	var ids []string
	for _, r := range Must(s.List(t.Context(), jobstore.Filter{}))(t).Jobs {
		ids = append(ids, r.ID)
	}
	slices.Sort(ids)
	return strings.Join(ids, " ")
}

func testSweepOfCancellations(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{})
	ctx := t.Context()
	Claim(t, s, jobstore.Job{ID: "crashed"}, jobstore.Run)
	Finish(s, Claim(t, s, jobstore.Job{ID: "retry"}, jobstore.Run), jobstore.Outcome{State: jobstore.Waiting})
	released := Claim(t, s, jobstore.Job{ID: "released"}, jobstore.Run)
	for _, id := range []string{"crashed", "retry", "released", "delayed", "arrived"} {
		Must(s.Cancel(ctx, id))(t)
	}
	Finish(s, released, jobstore.Outcome{State: jobstore.Waiting})
	Finish(s, jobstore.Unclaimed(jobstore.Job{ID: "arrived"}, false), jobstore.Outcome{State: jobstore.Cancelled, Error: &jobstore.Failure{Reason: "cancelled"}})
	Age(t, db, 366*day)
	Want(t, "after the longest delay", Remaining(t, s), "crashed delayed released retry")
	Claim(t, s, jobstore.Job{ID: "delayed"}, jobstore.WasCancelled)
	Age(t, db, 31*day)
	Want(t, "after keep_failed more", Remaining(t, s), "")
}

func testSweepOfChains(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{})
	run := func(id, queue string, o jobstore.Outcome) {
		Finish(s, Claim(t, s, jobstore.Job{ID: id, Queue: queue}, jobstore.Run), o)
	}
	run("early.2", "", jobstore.Outcome{State: jobstore.Done}) // it ends before its predecessor is recorded
	for _, id := range []string{"delayed", "done", "early", "failed", "lost", "queued"} {
		run(id, "", jobstore.Outcome{State: jobstore.Done, Next: id + ".2"})
	}
	run("delayed.2", "", jobstore.Outcome{State: jobstore.Done, Next: "own-id"})
	run("done.2", "", jobstore.Outcome{State: jobstore.Done})
	run("failed.2", "", jobstore.Outcome{State: jobstore.Failed})
	run("queued.2", "", jobstore.Outcome{State: jobstore.Waiting})
	run("two", "a", jobstore.Outcome{State: jobstore.Done})
	run("two", "b", jobstore.Outcome{State: jobstore.Failed})
	Exec(t, db, "UPDATE magne_job SET updated = updated + 30000 WHERE id = 'early'")
	Age(t, db, day+time.Second)
	Want(t, "after keep", Remaining(t, s), "delayed delayed.2 early failed failed.2 lost queued queued.2 two two")
	Want(t, "a failed chain", Describe(t, s, "failed"), "failed")
	Age(t, db, 30*day)
	Want(t, "after keep_failed", Remaining(t, s), "delayed delayed.2 lost")
	Want(t, "the current step", Must(s.Get(t.Context(), "delayed"))(t).Step, "own-id")
	run("own-id", "", jobstore.Outcome{State: jobstore.Done})
	Want(t, "when the last step has just run", Remaining(t, s), "delayed delayed.2 lost own-id")
	Age(t, db, 2*day)
	Want(t, "when the last step has expired", Remaining(t, s), "lost")
	Age(t, db, 366*day)
	Want(t, "after the longest delay", Remaining(t, s), "")
}

func testShortKeepFailed(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{Keep: 10 * day, KeepFailed: day})
	for id, o := range map[string]jobstore.Outcome{"c": {State: jobstore.Done, Next: "c.2"}, "c.2": {State: jobstore.Failed}, "job": {State: jobstore.Failed}} {
		Finish(s, Claim(t, s, jobstore.Job{ID: id}, jobstore.Run), o)
	}
	Age(t, db, 2*day)
	Want(t, "after keep_failed", Remaining(t, s), "c c.2")
	Age(t, db, 9*day)
	Want(t, "after keep", Remaining(t, s), "")
}

// Fill inserts records with the ids PREFIX1 to PREFIXn. updated and until are expressions, in which n
// is the record's number.
func Fill(t *testing.T, db *sql.DB, prefix string, n int, state jobstore.State, updated, until string) {
	t.Helper()
	Exec(t, db, fmt.Sprintf(`WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < %d)
		INSERT INTO magne_job (id, state, version, claim, updated, until) SELECT '%s' || n, '%s', 1, 1, %s, CAST(%s AS BIGINT) FROM numbers`,
		n, prefix, state, updated, until))
}

func testSweepOfManyPages(t *testing.T, db *sql.DB) {
	s := Must(jobstore.Open(t.Context(), db, jobstore.Options{}))(t) // without Run, whose sweep would delete some of them
	Fill(t, db, "same-time-", 1100, jobstore.Done, "5000", "NULL")
	Fill(t, db, "groups-", 1100, jobstore.Done, "6000 + n / 7", "NULL")
	Fill(t, db, "stays-", 1100, jobstore.Waiting, "n", fmt.Sprint(time.Now().Add(day).UnixMilli()))
	Fill(t, db, "behind-those-that-stay-", 3, jobstore.Waiting, "2000", "2000")
	Want(t, "deleted records", Must(s.Sweep(t.Context()))(t), 2203)
	Want(t, "records", CountRows(t, db, "magne_job"), 1100)
}

// testSweepKeepsItsPosition makes one of the old records expire behind the sweep's back. It stays only if
// the sweep does not read those records again.
func testSweepKeepsItsPosition(t *testing.T, db *sql.DB) {
	Must(jobstore.Open(t.Context(), db, jobstore.Options{}))(t)
	Fill(t, db, "sleeps-", 10_000, jobstore.Waiting, "n", fmt.Sprint(time.Now().Add(day).UnixMilli()))
	s := Start(t, db, jobstore.Options{Keep: time.Second})
	expire := func(id string, updated int) {
		Fill(t, db, id, 1, jobstore.Waiting, fmt.Sprint(updated), "0")
		testenv.Eventually(t, id+" is deleted", func() bool { return CountRows(t, db, "magne_job WHERE id = '"+id+"1'") == 0 })
	}
	expire("first", 20_000)
	Exec(t, db, "UPDATE magne_job SET until = 0 WHERE id = 'sleeps-1'")
	expire("second", 30_000)
	expire("third", 40_000)
	Want(t, "records after regular sweeps", CountRows(t, db, "magne_job"), 10_000)
	Want(t, "records that a sweep from the beginning deletes", Must(s.Sweep(t.Context()))(t), 1)
}

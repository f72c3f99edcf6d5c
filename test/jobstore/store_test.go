package jobstore

import (
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

func storeCases() []testCase {
	return []testCase{
		{"schema", testSchema},
		{"each task has its figures", testTaskFigures},
		{"several instances migrate at once", testConcurrentMigrations},
		{"a column that has disappeared is added again", testRestoreOfAnOlderSchema},
		{"claims", testClaims},
		{"a large batch keeps its texts and its order", testLargeBatch},
		{"lease", testLease},
		{"the database has lost a claim", testLostClaim},
		{"one of many claims wins", testRace},
		{"unique keys", testKeys},
		{"list and sweep", testListAndSweep},
		{"an id in several queues", testCopies},
		{"cancelling an id in several queues", testCancelCopies},
		{"one claim wins in each queue", testRaceOfCopies},
		{"the sweep keeps cancellations", testSweepOfCancellations},
		{"the sweep keeps chains", testSweepOfChains},
		{"keep_failed is shorter than keep", testShortKeepFailed},
		{"the sweep deletes many pages of records", testSweepOfManyPages},
		{"the sweep does not read old records that stay again and again", testSweepKeepsItsPosition},
		{"the history of failed attempts", testHistoryOfAttempts},
		{"many calls wait at once", testManyWaiters},
		{"the count of waiting jobs skips old records", testCountWaiting},
		{"counts and lists agree on the kinds of waiting records", testSplitWaiting},
		{"the search finds the text that a list shows", testGrepFindsDisplayedText},
		{"a record keeps the latest traceback", testLatestTraceback},
		{"many jobs are cancelled at once", testCancelAll},
		{"the sweep finishes an interrupted cancellation", testSweepFinishesCancellation},
		{"the own dead letter of a record", testOwnLetters},
		{"replayed jobs", testReplayed},
		{"the late outcome of a replaced job", testLateOutcomeOfAReplacedJob},
		{"a job is sent again", testRepeatedSend},
		{"an edited job keeps its record in a bulk replay", testBulkReplayOfAnEditedJob},
		{"a cancellation in another queue", testCancellationInAnotherQueue},
		{"commands list and delete a backlog", testListBacklog},
		{"deleted jobs", testCancelDeleted},
		{"observations give the same record in any order", testObservationsInAnyOrder},
		{"observations keep a cancellation", testObservedCancellation},
		{"the observed failure of a dependency", testObservedFailureOfADependency},
		{"observations do not change the record of a claimed job", testObservationOfAClaimedID},
		{"a job replaces one that has not started", testReplaceWaiting},
		{"a replacement waits for a job that has started", testReplaceStarted},
		{"simultaneous replacements get different revisions", testRevisionsDiffer},
		{"the sweep keeps only the revision of a replacement", testSweepOfReplacements},
	}
}

func claim(t *testing.T, s *store.Store, j store.Job, decision store.Decision) *store.Claim {
	t.Helper()
	c, got, err := s.Claim(t.Context(), j)
	if err != nil || got != decision {
		t.Fatalf("claim of %q: got decision %d, %v, want %d", j.ID, got, err, decision)
	}
	return c
}

func finish(s *store.Store, c *store.Claim, o store.Outcome) bool {
	done := make(chan bool, 1)
	s.Finish(c, o, func(written bool) { done <- written })
	return <-done
}

func testSchema(t *testing.T, db *sql.DB) {
	var all sync.WaitGroup
	ids := make([]string, 3)
	exec(t, db, "SELECT 1") // switching a new SQLite file to write-ahead logging does not wait for locks
	for i := range ids {
		all.Go(func() {
			if s, err := store.Open(t.Context(), db, store.Options{}); err != nil {
				t.Error(err)
			} else {
				ids[i] = s.ID()
			}
		})
	}
	all.Wait()
	if ids[0] == "" || ids[0] != ids[1] || ids[0] != ids[2] {
		t.Errorf("got the store ids %q, want one", ids)
	}
	s := running(t, db, store.Options{})
	if _, err := db.ExecContext(t.Context(), "DROP TABLE magne_job CASCADE"); err != nil {
		exec(t, db, "DROP TABLE magne_job") // SQLite has no CASCADE
	}
	testenv.Eventually(t, "the table has been created again", func() bool {
		_, _, err := s.Claim(t.Context(), store.Job{ID: "a"})
		return err == nil
	})
	exec(t, db, "UPDATE magne_meta SET version = version + 1")
	if _, err := store.Open(t.Context(), db, store.Options{}); !errors.Is(err, store.ErrNewerSchema) {
		t.Errorf("got %v, want ErrNewerSchema", err)
	}
	testenv.Eventually(t, "the running store notices", func() bool { o := s.Outage(); return o != nil && errors.Is(o.Err, store.ErrNewerSchema) })
}

func testClaims(t *testing.T, db *sql.DB) {
	s, ctx := running(t, db, store.Options{Lease: time.Hour}), t.Context()
	j := store.Job{ID: "a'\"\\%", Task: "t\x00", Args: "\xff\x00" + strings.Repeat("ä", 5000), Digest: 1}
	other := store.Job{ID: j.ID, Digest: 2}
	c := claim(t, s, j, store.Run)
	claim(t, s, j, store.Busy)
	claim(t, s, other, store.Reused)
	want(t, "an expired duplicate replaces a running job", finish(s, store.Unclaimed(j, false), store.Outcome{State: store.Expired}), false)
	finish(s, c, store.Outcome{State: store.Failed, Error: &store.Failure{Message: "\x00"}})
	c = claim(t, s, other, store.Run)
	finish(s, c, store.Outcome{State: store.Done, Result: []byte(`"\u0000"`)})
	want(t, "a late release replaces the outcome", finish(s, c, store.Outcome{State: store.Waiting}), false)
	claim(t, s, other, store.AlreadyDone)
	r := must(s.Cancel(ctx, j.ID))(t)
	want(t, "record", fmt.Sprint(r.State, " ", string(r.Result), " ", r.Error, " ", r.CancelRequested), `done "\u0000" <nil> false`)

	queued := store.Job{ID: "queued"}
	want(t, "state", must(s.Cancel(ctx, queued.ID))(t).State, store.Cancelled)
	claim(t, s, queued, store.WasCancelled)
	queued.Replayed = time.Now().Add(time.Second)
	c = claim(t, s, queued, store.Run)
	want(t, "cancelled after a replay", must(s.Get(ctx, queued.ID))(t).CancelRequested, false)
	want(t, "state", must(s.Cancel(ctx, queued.ID))(t).State, store.Running)
	finish(s, c, store.Outcome{State: store.Done, Next: "queued.2"})
	claim(t, s, store.Job{ID: "queued.2", Previous: "queued"}, store.WasCancelled)

	for _, id := range []string{"", "a\x00", "\xff", strings.Repeat("a", 10<<10)} {
		if _, err := s.Get(ctx, id); !errors.Is(err, store.ErrInvalid) || len(err.Error()) > 200 {
			t.Errorf("%.20q: got %v, want a short ErrInvalid", id, err)
		}
	}
}

func testLease(t *testing.T, db *sql.DB) {
	s, j := running(t, db, store.Options{Lease: time.Hour}), store.Job{ID: "a"}
	first := claim(t, s, j, store.Run)
	exec(t, db, "UPDATE magne_job SET until = 0")
	first.SetProgress(50, "half")
	s.Renew(t.Context(), []*store.Claim{first})
	claim(t, s, j, store.Busy)
	exec(t, db, "UPDATE magne_job SET until = 0")
	second := claim(t, s, j, store.Run)
	if _, lost := s.Renew(t.Context(), []*store.Claim{first, second}); len(lost) != 1 || lost[0] != first {
		t.Errorf("got %d lost claims, want the first", len(lost))
	}
	want(t, "the first outcome is written", finish(s, first, store.Outcome{State: store.Failed}), false)
	want(t, "the second outcome is written", finish(s, second, store.Outcome{State: store.Done}), true)
}

// A crash of the database can lose a claim, because its commit does not wait for the disk.
func testLostClaim(t *testing.T, db *sql.DB) {
	s := running(t, db, store.Options{Lease: time.Hour})
	claims := map[string]*store.Claim{}
	for _, id := range []string{"kept", "lost"} {
		claims[id] = claim(t, s, store.Job{ID: id, Queue: "q", Task: "t", Args: "[1]", Digest: 7, Attempt: 2, Node: "n"}, store.Run)
	}
	exec(t, db, "DELETE FROM magne_job WHERE id = 'lost'")
	for id, c := range claims {
		c.SetProgress(50, "half")
		want(t, id+": the outcome is written", finish(s, c, store.Outcome{State: store.Done, Result: []byte(`{"a":1}`)}), true)
		r := must(s.Get(t.Context(), id))(t)
		want(t, id, fmt.Sprintf("%s %s %s %s %d %s %v %s", r.State, r.Queue, r.Task, r.Args, r.Attempt, r.Node, r.Progress, r.Result), `done q t [1] 2 n &{50 half} {"a":1}`)
		claim(t, s, store.Job{ID: id, Queue: "q", Digest: 9}, store.Reused)
	}
}

func testRace(t *testing.T, db *sql.DB) {
	stores := []*store.Store{running(t, db, store.Options{Lease: time.Hour}), running(t, db, store.Options{Lease: time.Hour})}
	var sameID, sameKey atomic.Int64
	var all sync.WaitGroup
	for i := range 40 {
		for counter, j := range map[*atomic.Int64]store.Job{&sameID: {ID: fmt.Sprint("id", i%5)}, &sameKey: {ID: fmt.Sprint("key", i), Key: fmt.Sprint(i % 5)}} {
			all.Go(func() {
				if _, d, err := stores[i%2].Claim(t.Context(), j); err != nil {
					t.Error(err)
				} else if d == store.Run {
					counter.Add(1)
				}
			})
		}
	}
	all.Wait()
	want(t, "runs of 5 ids", sameID.Load(), 5)
	want(t, "runs of 5 keys", sameKey.Load(), 5)
}

func testKeys(t *testing.T, db *sql.DB) {
	s, early := running(t, db, store.Options{Lease: time.Hour}), time.Now().Add(-time.Minute)
	c := claim(t, s, store.Job{ID: "a", Key: "k", Sent: early}, store.Run)
	claim(t, s, store.Job{ID: "b", Key: "k", Sent: early}, store.Busy)
	finish(s, c, store.Outcome{State: store.Failed})
	c = claim(t, s, store.Job{ID: "c", Key: "k", Sent: early}, store.Run)
	finish(s, c, store.Outcome{State: store.Done})
	claim(t, s, store.Job{ID: "d", Key: "k", Sent: early}, store.Covered)
	c = claim(t, s, store.Job{ID: "e", Key: "k", Sent: time.Now()}, store.Run)
	finish(s, c, store.Outcome{State: store.Failed})
	claim(t, s, store.Job{ID: "f", Key: "k", Sent: early}, store.Covered)
	claim(t, s, store.Job{ID: "g", Key: "k"}, store.Run)
}

func testListAndSweep(t *testing.T, db *sql.DB) {
	s, ctx := running(t, db, store.Options{Keep: time.Hour, KeepFailed: 3 * time.Hour}), t.Context()
	for i, state := range []store.State{store.Done, store.Failed, store.Done, store.Waiting, store.Done} {
		j := store.Job{ID: fmt.Sprint("j", i), Task: fmt.Sprint("t", i%2), Queue: "q", Key: fmt.Sprint(i), Args: fmt.Sprint("Tax ", i, "%")}
		finish(s, claim(t, s, j, store.Run), store.Outcome{State: state, After: 5 * time.Hour})
	}
	exec(t, db, "UPDATE magne_job SET updated = (SELECT MAX(updated) FROM magne_job)") // the pages must cope with ties
	exec(t, db, `UPDATE magne_job SET result = CASE id WHEN 'j0' THEN '"M\u00fcller & \"Co\" \ud83d\ude00"' WHEN 'j2' THEN '"Müller \u0026 Co"' END`)
	list := func(f store.Filter) (ids string) {
		for f.Limit = 2; ; {
			page := must(s.List(ctx, f))(t)
			for _, r := range page.Jobs {
				ids += r.ID
			}
			if f.After = page.Next; f.After == "" {
				return ids
			}
		}
	}
	for f, ids := range map[store.Filter]string{
		{}: "j4j3j2j1j0", {State: store.Done}: "j4j2j0", {Task: "t1", Queue: "q"}: "j3j1", {IDPrefix: "j"}: "j0j1j2j3j4", {IDPrefix: "j1"}: "j1",
		{Queue: "q", State: store.Failed}: "j1", {Task: "t1", State: store.Done}: "", {Task: "t0", Queue: "r"}: "", {IDPrefix: "j", Task: "t1", State: store.Waiting}: "j3",
		{Grep: "müller &"}: "j2j0", {Grep: `"Co" 😀`}: "j0", {Grep: "müller &", State: store.Failed}: "",
		{Grep: "tAX 2%"}: "j2", {Grep: "T_x"}: "", {Since: time.Now().Add(time.Hour)}: "", {Queue: "' OR true --"}: "",
	} {
		want(t, fmt.Sprintf("%+v", f), list(f), ids)
		counts, counted := must(s.Count(ctx, f))(t), 0
		for state, n := range counts {
			if f.State == "" || f.State == state {
				counted += n
			}
		}
		want(t, fmt.Sprintf("the count of %+v", f), counted, len(ids)/2)
	}
	for _, f := range []store.Filter{{State: "gone"}, {Limit: -1}, {Task: "\x00"}, {After: "x"}} {
		if _, err := s.List(ctx, f); !errors.Is(err, store.ErrInvalid) {
			t.Errorf("%+v: got %v, want ErrInvalid", f, err)
		}
	}
	for _, left := range []string{"j3j1", "j3"} {
		exec(t, db, "UPDATE magne_job SET updated = updated - 7200000")
		exec(t, db, "UPDATE magne_key SET updated = updated - 7200000")
		must(s.Sweep(ctx))(t)
		want(t, "records after two more hours", list(store.Filter{}), left)
	}
	var keys int
	if err := db.QueryRowContext(ctx, "SELECT COUNT(*) FROM magne_key").Scan(&keys); err != nil || keys != 0 {
		t.Errorf("got %d unique keys, %v, want none", keys, err)
	}
}

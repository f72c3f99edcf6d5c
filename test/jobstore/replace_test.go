package jobstore

import (
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/private"
	"github.com/magne-actors/magne-actors/store"
)

// messageOf describes the message of a job. The digest of a job from revised is its revision.
func messageOf(j store.Job) jobrecord.Message {
	m := jobrecord.Message{ID: j.ID, Queue: j.Queue, Task: j.Task, Digest: j.Digest, Attempt: j.Attempt}
	if j.Digest > 1000 {
		m.Revision = j.Digest
	}
	return m
}

// revised returns a job that has been published with a new revision, and the function that completes the
// replacement.
func revised(t *testing.T, s *store.Store, id string) (store.Job, func()) {
	t.Helper()
	runtime := s.Runtime(private.Access{})
	revision := must(runtime.NextRevision(t.Context(), id, "work"))(t)
	j := runtime.JobOf(messageOf(store.Job{ID: id, Queue: "work", Task: "remind", Digest: revision, Attempt: 1}))
	return j, func() {
		if err := runtime.Replace(t.Context(), jobrecord.Replacement{ID: id, Task: j.Task, Revision: revision}); err != nil {
			t.Fatal(err)
		}
	}
}

func replacement(t *testing.T, s *store.Store, id string) store.Job {
	t.Helper()
	j, complete := revised(t, s, id)
	complete()
	return j
}

func testReplaceWaiting(t *testing.T, db *sql.DB) {
	s := running(t, db, store.Options{})
	state := func(id string) store.State { return must(s.Get(t.Context(), id))(t).State }
	plain := store.Job{ID: "r", Queue: "work", Task: "remind", Digest: 1, Attempt: 1}
	must(s.Cancel(t.Context(), "r"))(t)
	second := replacement(t, s, "r")
	third := replacement(t, s, "r")
	want(t, "after a replacement", state("r"), store.Waiting)
	claim(t, s, plain, jobrecord.Replaced)
	claim(t, s, second, jobrecord.Replaced)
	finish(s, claim(t, s, third, store.Run), store.Outcome{State: store.Done})
	claim(t, s, third, store.AlreadyDone)
	claim(t, s, plain, jobrecord.Replaced)

	fourth := replacement(t, s, "r")
	want(t, "after a job that has ended", state("r"), store.Waiting)
	must(s.Cancel(t.Context(), "r"))(t)
	claim(t, s, fourth, store.WasCancelled)

	early, complete := revised(t, s, "r") // its message arrives before the sender's second request
	finish(s, claim(t, s, early, store.Run), store.Outcome{State: store.Done})
	complete()
	want(t, "after the late request", state("r"), store.Done)

	plain.ID = "unsent"
	revised(t, s, "unsent") // the sender fails before it publishes
	claim(t, s, plain, store.Run)
}

func testReplaceStarted(t *testing.T, db *sql.DB) {
	s := running(t, db, store.Options{})
	state := func(id string) store.State { return must(s.Get(t.Context(), id))(t).State }
	old := store.Job{ID: "r", Queue: "work", Task: "remind", Digest: 1, Attempt: 1}
	attempt := claim(t, s, old, store.Run)
	next := replacement(t, s, "r")
	claim(t, s, next, store.Busy)
	finish(s, attempt, store.Outcome{State: store.Waiting})
	claim(t, s, next, store.Busy)
	finish(s, claim(t, s, old, store.Run), store.Outcome{State: store.Done, Result: []byte("1")})
	want(t, "after the started job has ended", state("r"), store.Waiting)
	attempt = claim(t, s, next, store.Run)

	last := replacement(t, s, "r")
	finish(s, attempt, store.Outcome{State: store.Done})
	want(t, "a cancellation after the started job has ended", must(s.Cancel(t.Context(), "r"))(t).State, store.Cancelled)
	claim(t, s, last, store.WasCancelled)

	for id, decision := range map[string]store.Decision{"cancelled before": store.Run, "cancelled before and after": store.WasCancelled} {
		old.ID = id
		attempt = claim(t, s, old, store.Run)
		must(s.Cancel(t.Context(), id))(t)
		next = replacement(t, s, id)
		if decision == store.WasCancelled {
			must(s.Cancel(t.Context(), id))(t)
		}
		finish(s, attempt, store.Outcome{State: store.Cancelled})
		claim(t, s, next, decision)
	}
}

// The replaced job may be due long after its replacement has ended.
func testSweepOfReplacements(t *testing.T, db *sql.DB) {
	s := running(t, db, store.Options{})
	ctx := t.Context()
	count := func(rows string) (n int) {
		if err := db.QueryRowContext(ctx, "SELECT COUNT(*) FROM "+rows).Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	sweepAfter200Days := func() {
		exec(t, db, fmt.Sprintf("UPDATE magne_job SET updated = updated - %[1]d, revision = revision - %[1]d, latest_revision = latest_revision - %[1]d", (200*24*time.Hour).Milliseconds()))
		must(s.Sweep(ctx))(t)
	}
	for _, id := range []string{"unused", "sent", "cancelled", "signalled"} {
		j := replacement(t, s, id)
		j.Args = "private"
		must(s.Signal(ctx, id, "name", nil))(t)
		finish(s, claim(t, s, j, store.Run), store.Outcome{State: store.Done, Result: []byte("1")})
	}
	must(s.Sweep(ctx))(t)
	want(t, "a recent record", describe(t, s, "unused"), "work done")

	sweepAfter200Days()
	want(t, "an expired record", describe(t, s, "unused"), "unknown")
	want(t, "the list", len(must(s.List(ctx, store.Filter{}))(t).Jobs), 0)
	want(t, "the remaining data", count("magne_step")+count("magne_job WHERE args IS NOT NULL OR result IS NOT NULL"), 0)
	claim(t, s, store.Job{ID: "unused", Queue: "work", Digest: 1}, jobrecord.Replaced)
	sentNow := func(id string) store.Job {
		return s.Runtime(private.Access{}).JobOf(jobrecord.Message{ID: id, Queue: "work", Digest: 1, Origin: jobrecord.Origin{Timestamp: time.Now().UnixMilli()}})
	}
	claim(t, s, sentNow("sent"), store.Run)
	want(t, "after a cancellation", must(s.Cancel(ctx, "cancelled"))(t).State, store.Cancelled)
	claim(t, s, sentNow("cancelled"), store.WasCancelled)
	want(t, "after a signal", must(s.Signal(ctx, "signalled", "name", nil))(t).State, store.Waiting)
	claim(t, s, sentNow("signalled"), store.Run)

	sweepAfter200Days()
	want(t, "the revisions that are older than any delay", count("magne_job WHERE id = 'unused'"), 0)
}

func testRevisionsDiffer(t *testing.T, db *sql.DB) {
	s := running(t, db, store.Options{})
	must(s.Cancel(t.Context(), "r"))(t)
	exec(t, db, "UPDATE magne_job SET cancelled = cancelled + 3600000") // so that the clock does not make them differ
	first, _ := revised(t, s, "r")
	second := replacement(t, s, "r")
	want(t, "the difference of the revisions", second.Digest-first.Digest, 1)
	want(t, "the record", describe(t, s, "r"), "work waiting")
}

// The dead letter of a cancelled job is published while a replacement takes its record.
func testLateOutcomeOfAReplacedJob(t *testing.T, db *sql.DB) {
	s := running(t, db, store.Options{})
	old := store.Job{ID: "a", Queue: "work", Task: "remind", Digest: 1, Attempt: 1}
	must(s.Cancel(t.Context(), "a"))(t)
	claim(t, s, old, store.WasCancelled)
	next := replacement(t, s, "a")
	want(t, "the old outcome is written", finish(s, store.Unclaimed(old, false), store.Outcome{State: store.Cancelled}), false)
	claim(t, s, next, store.Run)
}

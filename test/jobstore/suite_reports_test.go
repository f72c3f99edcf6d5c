package jobstore

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/private"
	"github.com/magne-actors/magne-actors/store"
)

func testCancelDeleted(t *testing.T, db *sql.DB) {
	s := running(t, db, store.Options{})
	first := func(id, queue string) store.Job {
		return store.Job{ID: id, Queue: queue, Task: "remind", Digest: 1, Attempt: 1}
	}
	end := func(j store.Job, state store.State) {
		finish(s, claim(t, s, j, store.Run), store.Outcome{State: state})
	}
	deleted := func(what string, j store.Job, anyRevision bool, state store.State) {
		t.Helper()
		if err := s.Runtime(private.Access{}).Deleted(t.Context(), []jobrecord.Message{messageOf(j)}, true, anyRevision); err != nil {
			t.Fatal(err)
		}
		want(t, what, must(s.GetIn(t.Context(), j.ID, j.Queue))(t).State, state)
	}

	deleted("a job whose pool keeps no records", first("none", "work"), true, store.Unknown)
	end(first("done", "work"), store.Done)
	deleted("a duplicate of a job that has ended", first("done", "work"), true, store.Done)
	claim(t, s, first("running", "work"), store.Run)
	deleted("a duplicate of a running job", first("running", "work"), true, store.Running)

	end(first("retry", "work"), store.Waiting)
	end(first("retry", "other"), store.Waiting)
	deleted("a retry", first("retry", "work"), false, store.Cancelled)
	want(t, "its copy in another queue", must(s.GetIn(t.Context(), "retry", "other"))(t).State, store.Waiting)

	end(first("thrice", "work"), store.Waiting)
	deleted("one of three messages", first("thrice", "work"), true, store.Cancelled)
	finish(s, store.Unclaimed(first("thrice", "work"), false), store.Outcome{State: store.Cancelled})
	want(t, "records that are kept for the third", rows(t, db, "magne_job WHERE id = 'thrice' AND until > updated"), 1)

	soon, late := messageOf(first("done", "work")), messageOf(first("done", "work"))
	soon.Due, late.Due = time.Now().Add(time.Hour), time.Now().Add(72*time.Hour)
	marks := must(s.Runtime(private.Access{}).Examine(t.Context(), []jobrecord.Message{soon, late}))(t)
	want(t, "duplicates before and after the record expires", strings.Join(marks, ","), "duplicate,")

	old := replacement(t, s, "moved")
	latest := replacement(t, s, "moved")
	deleted("a replaced job", old, false, store.Waiting)
	deleted("its replacement", latest, false, store.Cancelled)
	replacement(t, s, "moved")
	deleted("a replaced job, by its id", old, true, store.Cancelled)

	end(first("started", "work"), store.Waiting)
	next := replacement(t, s, "started")
	deleted("the retry of a job with a replacement", first("started", "work"), false, store.Waiting)
	claim(t, s, next, store.Run)

	attempt := claim(t, s, first("ended", "work"), store.Run)
	next = replacement(t, s, "ended")
	finish(s, attempt, store.Outcome{State: store.Done})
	deleted("the replacement of a job that has ended since", next, false, store.Cancelled)

	// The replacement's own message may still be delayed when the cancellation is older than KeepFailed.
	exec(t, db, fmt.Sprintf("UPDATE magne_job SET updated = updated - %[1]d, until = until - %[1]d", (60*24*time.Hour).Milliseconds()))
	must(s.Sweep(t.Context()))(t)
	want(t, "a job that was cancelled by its id two months ago", describe(t, s, "moved"), "work cancelled")
}

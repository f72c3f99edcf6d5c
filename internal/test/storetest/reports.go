package storetest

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
	s := Start(t, db, store.Options{})
	first := func(id, queue string) store.Job {
		return store.Job{ID: id, Queue: queue, Task: "remind", Digest: 1, Attempt: 1}
	}
	end := func(j store.Job, state store.State) {
		Finish(s, Claim(t, s, j, store.Run), store.Outcome{State: state})
	}
	deleted := func(what string, j store.Job, anyRevision bool, state store.State) {
		t.Helper()
		if err := s.Runtime(private.Access{}).Deleted(t.Context(), []jobrecord.Message{MessageOf(j)}, true, anyRevision); err != nil {
			t.Fatal(err)
		}
		Want(t, what, Must(s.GetIn(t.Context(), j.ID, j.Queue))(t).State, state)
	}

	deleted("a job whose pool keeps no records", first("none", "work"), true, store.Unknown)
	end(first("done", "work"), store.Done)
	deleted("a duplicate of a job that has ended", first("done", "work"), true, store.Done)
	Claim(t, s, first("running", "work"), store.Run)
	deleted("a duplicate of a running job", first("running", "work"), true, store.Running)

	end(first("retry", "work"), store.Waiting)
	end(first("retry", "other"), store.Waiting)
	deleted("a retry", first("retry", "work"), false, store.Cancelled)
	Want(t, "its copy in another queue", Must(s.GetIn(t.Context(), "retry", "other"))(t).State, store.Waiting)

	end(first("thrice", "work"), store.Waiting)
	deleted("one of three messages", first("thrice", "work"), true, store.Cancelled)
	Finish(s, store.Unclaimed(first("thrice", "work"), false), store.Outcome{State: store.Cancelled})
	Want(t, "records that are kept for the third", CountRows(t, db, "magne_job WHERE id = 'thrice' AND until > updated"), 1)

	soon := MessageOf(first("done", "work"))
	late := MessageOf(first("done", "work"))
	soon.Due = time.Now().Add(time.Hour)
	late.Due = time.Now().Add(72 * time.Hour)
	marks := Must(s.Runtime(private.Access{}).Examine(t.Context(), []jobrecord.Message{soon, late}))(t)
	Want(t, "duplicates before and after the record expires", strings.Join(marks, ","), "duplicate,")

	old := Replacement(t, s, "moved")
	latest := Replacement(t, s, "moved")
	deleted("a replaced job", old, false, store.Waiting)
	deleted("its replacement", latest, false, store.Cancelled)
	Replacement(t, s, "moved")
	deleted("a replaced job, by its id", old, true, store.Cancelled)

	end(first("started", "work"), store.Waiting)
	next := Replacement(t, s, "started")
	deleted("the retry of a job with a replacement", first("started", "work"), false, store.Waiting)
	Claim(t, s, next, store.Run)

	attempt := Claim(t, s, first("ended", "work"), store.Run)
	next = Replacement(t, s, "ended")
	Finish(s, attempt, store.Outcome{State: store.Done})
	deleted("the replacement of a job that has ended since", next, false, store.Cancelled)

	// The replacement's own message may still be delayed when the cancellation is older than KeepFailed.
	Exec(t, db, fmt.Sprintf("UPDATE magne_job SET updated = updated - %[1]d, until = until - %[1]d", (60*24*time.Hour).Milliseconds()))
	Must(s.Sweep(t.Context()))(t)
	Want(t, "a job that was cancelled by its id two months ago", Describe(t, s, "moved"), "work cancelled")
}

package storetest

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

func testCancelDeleted(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{})
	first := func(id, queue string) jobstore.Job {
		return jobstore.Job{ID: id, Queue: queue, Task: "remind", Digest: 1, Attempt: 1}
	}
	end := func(j jobstore.Job, state jobstore.State) {
		Finish(s, Claim(t, s, j, jobstore.Run), jobstore.Outcome{State: state})
	}
	deleted := func(what string, j jobstore.Job, anyRevision bool, state jobstore.State) {
		t.Helper()
		if err := s.Deleted(t.Context(), []jobrecord.Message{MessageOf(j)}, true, anyRevision); err != nil {
			t.Fatal(err)
		}
		Want(t, what, Must(s.GetIn(t.Context(), j.ID, j.Queue))(t).State, state)
	}

	deleted("a job whose pool keeps no records", first("none", "work"), true, jobstore.Unknown)
	end(first("done", "work"), jobstore.Done)
	deleted("a duplicate of a job that has ended", first("done", "work"), true, jobstore.Done)
	Claim(t, s, first("running", "work"), jobstore.Run)
	deleted("a duplicate of a running job", first("running", "work"), true, jobstore.Running)

	end(first("retry", "work"), jobstore.Waiting)
	end(first("retry", "other"), jobstore.Waiting)
	deleted("a retry", first("retry", "work"), false, jobstore.Cancelled)
	Want(t, "its copy in another queue", Must(s.GetIn(t.Context(), "retry", "other"))(t).State, jobstore.Waiting)

	end(first("thrice", "work"), jobstore.Waiting)
	deleted("one of three messages", first("thrice", "work"), true, jobstore.Cancelled)
	Finish(s, jobstore.Unclaimed(first("thrice", "work"), false), jobstore.Outcome{State: jobstore.Cancelled})
	Want(t, "records that are kept for the third", CountRows(t, db, "magne_job WHERE id = 'thrice' AND until > updated"), 1)

	soon := MessageOf(first("done", "work"))
	late := MessageOf(first("done", "work"))
	soon.Due = time.Now().Add(time.Hour)
	late.Due = time.Now().Add(72 * time.Hour)
	marks := Must(s.Examine(t.Context(), []jobrecord.Message{soon, late}))(t)
	Want(t, "duplicates before and after the record expires", strings.Join(marks, ","), "duplicate,")

	old := Replacement(t, s, "moved")
	latest := Replacement(t, s, "moved")
	deleted("a replaced job", old, false, jobstore.Waiting)
	deleted("its replacement", latest, false, jobstore.Cancelled)
	Replacement(t, s, "moved")
	deleted("a replaced job, by its id", old, true, jobstore.Cancelled)

	end(first("started", "work"), jobstore.Waiting)
	next := Replacement(t, s, "started")
	deleted("the retry of a job with a replacement", first("started", "work"), false, jobstore.Waiting)
	Claim(t, s, next, jobstore.Run)

	attempt := Claim(t, s, first("ended", "work"), jobstore.Run)
	next = Replacement(t, s, "ended")
	Finish(s, attempt, jobstore.Outcome{State: jobstore.Done})
	deleted("the replacement of a job that has ended since", next, false, jobstore.Cancelled)

	// The replacement's own message may still be delayed when the cancellation is older than KeepFailed.
	Exec(t, db, fmt.Sprintf("UPDATE magne_job SET updated = updated - %[1]d, until = until - %[1]d", (60*24*time.Hour).Milliseconds()))
	Must(s.Sweep(t.Context()))(t)
	Want(t, "a job that was cancelled by its id two months ago", Describe(t, s, "moved"), "work cancelled")
}

package storetest

import (
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

func testCountWaiting(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{})
	ctx := t.Context()
	r := s
	var cursor jobrecord.CountCursor
	counts := func() string {
		w := Must(r.CountWaiting(ctx, &cursor))(t)["q"]
		return fmt.Sprint(w.Retries, w.Replacements)
	}
	waits := func(id string, failure *jobstore.Failure) {
		Finish(s, Claim(t, s, jobstore.Job{ID: id, Queue: "q"}, jobstore.Run), jobstore.Outcome{State: jobstore.Waiting, After: time.Hour, Error: failure})
		Exec(t, db, "UPDATE magne_job SET updated = updated - 3600000")
	}
	waits("oldest", nil)
	waits("retry", &jobstore.Failure{Message: "failed"})
	Want(t, "at first", counts(), "1 0")
	Exec(t, db, "UPDATE magne_job SET error = '{}' WHERE id = 'oldest'") // shows whether the record is read
	Want(t, "the second time", counts(), "1 0")

	Exec(t, db, "UPDATE magne_job SET error = NULL WHERE id = 'oldest'")
	revision := Must(r.NextRevision(ctx, "oldest", "q"))(t)
	Want(t, "error", r.Replace(ctx, jobrecord.Replacement{ID: "oldest", Task: "t", Revision: revision}), nil)
	Want(t, "after a replacement", counts(), "1 1")
}

func testSplitWaiting(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{})
	r := s
	started := func(id string) *jobstore.Claim {
		return Claim(t, s, jobstore.Job{ID: id, Queue: "work", Task: "t"}, jobstore.Run)
	}
	Replacement(t, s, "queued")
	started("running")
	for _, id := range []string{"only-signal", "queued"} {
		Must(s.Signal(t.Context(), id, "paid", []byte("1")))(t)
	}
	failure := &jobstore.Failure{Message: `failed with "snoozed":true`}
	snoozed := started("snoozed")
	r.NoteSnooze(snoozed, true)
	Finish(s, snoozed, jobstore.Outcome{State: jobstore.Waiting, After: time.Hour, Error: &jobstore.Failure{Message: "not yet"}})
	Finish(s, started("later"), jobstore.Outcome{State: jobstore.Waiting, After: time.Hour})
	Finish(s, started("retry"), jobstore.Outcome{State: jobstore.Waiting, After: time.Hour, Error: failure})
	Finish(s, started("retry-due"), jobstore.Outcome{State: jobstore.Waiting, Error: failure})
	Suspend(s, started("sleeping"), jobstore.StepSleep, "long", time.Hour)
	Suspend(s, started("resumed"), jobstore.StepSleep, "short", 0)
	Want(t, "resumed", Resume(t, s, func() {}), "short")
	limitedJob := jobrecord.NewBacklogJob{Partition: jobrecord.NewPartition("q", 0, "task:t", ""), Limit: "task:t", ID: "limited", Task: "t", Encoded: []byte("{}")}
	Want(t, "the error", r.AddToBacklog(t.Context(), "q", []jobrecord.NewBacklogJob{limitedJob}), nil)

	kindOf := map[string]jobrecord.WaitingKind{
		"queued": jobrecord.WaitingQueued, "resumed": jobrecord.WaitingQueued, "retry-due": jobrecord.WaitingQueued, "later": jobrecord.WaitingScheduled,
		"retry": jobrecord.WaitingRetrying, "sleeping": jobrecord.WaitingSuspended, "limited": jobrecord.WaitingThrottled, "running": "", "unknown": "",
		"snoozed": jobrecord.WaitingScheduled, "only-signal": jobrecord.WaitingSignalled,
	}
	for id, kind := range kindOf {
		Want(t, "the kind of "+id, Must(r.WaitingKind(t.Context(), id))(t), kind)
	}
	for f, total := range map[jobstore.Filter]int64{{}: 9, {Queue: "q"}: 1, {Task: "t", Queue: "q"}: 1, {IDPrefix: "re"}: 3, {Grep: "failed"}: 2} {
		counts := jobrecord.WaitingRecords{}
		for _, kinds := range Must(r.SplitWaiting(t.Context(), f))(t) {
			for kind, n := range kinds {
				counts[kind] += n
				total -= n
			}
		}
		Want(t, fmt.Sprintf("%+v: the records that were not counted", f), total, 0)
		for kind, n := range counts {
			page, kinds, err := r.ListWithKinds(t.Context(), f, kind)
			Want(t, "the error", err, nil)
			Want(t, fmt.Sprintf("%+v: the length of the list %s", f, kind), int64(len(page.Jobs)), n)
			for i, j := range page.Jobs {
				Want(t, "the list of "+j.ID, kind, kindOf[j.ID])
				Want(t, "the listed kind of "+j.ID, kinds[i].Kind, kind)
			}
		}
	}
}

package storetest

import (
	"database/sql"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

func testReplayed(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{})
	ctx := t.Context()
	end := func(id, queue string, state jobstore.State) {
		Finish(s, Claim(t, s, jobstore.Job{ID: id, Queue: queue}, jobstore.Run), jobstore.Outcome{State: state, Error: &jobstore.Failure{Kind: "old"}})
	}
	end("failed", "work", jobstore.Failed)
	end("done", "work", jobstore.Done)
	end("moved", "other", jobstore.Failed)
	end("two queues", "other", jobstore.Failed)
	end("two queues", "work", jobstore.Failed)
	end("cancelled", "work", jobstore.Waiting)
	Must(s.Cancel(ctx, "cancelled"))(t)
	Claim(t, s, jobstore.Job{ID: "running", Queue: "work"}, jobstore.Run)
	Exec(t, db, "UPDATE magne_job SET updated = updated - 1") // they may have ended in this very millisecond
	began := Must(s.Now(ctx))(t)
	end("failed again", "work", jobstore.Failed)

	states := map[string]jobstore.State{
		"failed": jobstore.Waiting, "cancelled": jobstore.Waiting, "two queues": jobstore.Waiting,
		"done": jobstore.Done, "moved": jobstore.Failed, "running": jobstore.Running, "failed again": jobstore.Failed, "none": jobstore.Unknown,
	}
	ids := []string{"invalid\x00"}
	for id := range states {
		ids = append(ids, id)
	}
	if err := s.Replayed(ctx, jobstore.Replay{Queue: "work", IDs: ids, Began: began}); err != nil {
		t.Fatal(err)
	}
	for id, state := range states {
		r := Must(s.Get(ctx, id))(t)
		Want(t, id, r.State, state)
		Want(t, id+" is waiting with an old error or cancellation", state == jobstore.Waiting && (r.Error != nil || r.CancelRequested), false)
	}
	Want(t, "the other queue's copy", Must(s.GetIn(ctx, "two queues", "other"))(t).State, jobstore.Failed)
}

func testBulkReplayOfAnEditedJob(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{})
	runtime := s
	for _, id := range []string{"with a reference", "without a reference"} {
		first := Claim(t, s, jobstore.Job{ID: id, Queue: "work", Digest: 1}, jobstore.Run)
		Finish(s, first, jobstore.Outcome{State: jobstore.Failed})
		edited := jobrecord.Message{ID: id, Queue: "work", Digest: 2, Replayed: time.Now(), Origin: jobrecord.Origin{BulkReplay: true}}
		if id == "with a reference" {
			edited.Reference = runtime.Reference(first)
		}
		Claim(t, s, runtime.JobOf(edited), jobstore.Run)
	}
}

func testCancellationInAnotherQueue(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{})
	ctx := t.Context()
	runtime := s
	later := time.Now().Add(time.Minute)

	Finish(s, Claim(t, s, jobstore.Job{ID: "a", Queue: "work", Digest: 1}, jobstore.Run), jobstore.Outcome{State: jobstore.Failed})
	Claim(t, s, jobstore.Job{ID: "a", Queue: "other", Digest: 1}, jobstore.Run)
	Must(s.Cancel(ctx, "a"))(t)
	replayed := jobrecord.Message{ID: "a", Queue: "work", Digest: 1, Replayed: later, Origin: jobrecord.Origin{BulkReplay: true}}
	Must(runtime.ReplayedMessages(ctx, jobstore.Replay{Queue: "work", Began: later, Bulk: true}, []jobrecord.Message{replayed}))(t)
	Want(t, "after a bulk replay that will not run", Must(s.GetIn(ctx, "a", "work"))(t).State, jobstore.Failed)

	Replacement(t, s, "b")
	Must(s.Cancel(ctx, "b"))(t)
	Claim(t, s, runtime.JobOf(jobrecord.Message{ID: "b", Queue: "other", Digest: 1, Origin: jobrecord.Origin{Timestamp: later.UnixMilli()}}), jobstore.WasCancelled)
	Want(t, "after a later send has arrived", Must(s.Get(ctx, "b"))(t).State, jobstore.Cancelled)
}

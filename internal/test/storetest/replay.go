package storetest

import (
	"database/sql"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/private"
	"github.com/magne-actors/magne-actors/store"
)

func testReplayed(t *testing.T, db *sql.DB) {
	s := Start(t, db, store.Options{})
	ctx := t.Context()
	end := func(id, queue string, state store.State) {
		Finish(s, Claim(t, s, store.Job{ID: id, Queue: queue}, store.Run), store.Outcome{State: state, Error: &store.Failure{Kind: "old"}})
	}
	end("failed", "work", store.Failed)
	end("done", "work", store.Done)
	end("moved", "other", store.Failed)
	end("two queues", "other", store.Failed)
	end("two queues", "work", store.Failed)
	end("cancelled", "work", store.Waiting)
	Must(s.Cancel(ctx, "cancelled"))(t)
	Claim(t, s, store.Job{ID: "running", Queue: "work"}, store.Run)
	Exec(t, db, "UPDATE magne_job SET updated = updated - 1") // they may have ended in this very millisecond
	began := Must(s.Now(ctx))(t)
	end("failed again", "work", store.Failed)

	states := map[string]store.State{
		"failed": store.Waiting, "cancelled": store.Waiting, "two queues": store.Waiting,
		"done": store.Done, "moved": store.Failed, "running": store.Running, "failed again": store.Failed, "none": store.Unknown,
	}
	ids := []string{"invalid\x00"}
	for id := range states {
		ids = append(ids, id)
	}
	if err := s.Replayed(ctx, store.Replay{Queue: "work", IDs: ids, Began: began}); err != nil {
		t.Fatal(err)
	}
	for id, state := range states {
		r := Must(s.Get(ctx, id))(t)
		Want(t, id, r.State, state)
		Want(t, id+" is waiting with an old error or cancellation", state == store.Waiting && (r.Error != nil || r.CancelRequested), false)
	}
	Want(t, "the other queue's copy", Must(s.GetIn(ctx, "two queues", "other"))(t).State, store.Failed)
}

func testBulkReplayOfAnEditedJob(t *testing.T, db *sql.DB) {
	s := Start(t, db, store.Options{})
	runtime := s.Runtime(private.Access{})
	for _, id := range []string{"with a reference", "without a reference"} {
		first := Claim(t, s, store.Job{ID: id, Queue: "work", Digest: 1}, store.Run)
		Finish(s, first, store.Outcome{State: store.Failed})
		edited := jobrecord.Message{ID: id, Queue: "work", Digest: 2, Replayed: time.Now(), Origin: jobrecord.Origin{BulkReplay: true}}
		if id == "with a reference" {
			edited.Reference = runtime.Reference(first)
		}
		Claim(t, s, runtime.JobOf(edited), store.Run)
	}
}

func testCancellationInAnotherQueue(t *testing.T, db *sql.DB) {
	s := Start(t, db, store.Options{})
	ctx := t.Context()
	runtime := s.Runtime(private.Access{})
	later := time.Now().Add(time.Minute)

	Finish(s, Claim(t, s, store.Job{ID: "a", Queue: "work", Digest: 1}, store.Run), store.Outcome{State: store.Failed})
	Claim(t, s, store.Job{ID: "a", Queue: "other", Digest: 1}, store.Run)
	Must(s.Cancel(ctx, "a"))(t)
	replayed := jobrecord.Message{ID: "a", Queue: "work", Digest: 1, Replayed: later, Origin: jobrecord.Origin{BulkReplay: true}}
	Must(runtime.ReplayedMessages(ctx, store.Replay{Queue: "work", Began: later, Bulk: true}, []jobrecord.Message{replayed}))(t)
	Want(t, "after a bulk replay that will not run", Must(s.GetIn(ctx, "a", "work"))(t).State, store.Failed)

	Replacement(t, s, "b")
	Must(s.Cancel(ctx, "b"))(t)
	Claim(t, s, runtime.JobOf(jobrecord.Message{ID: "b", Queue: "other", Digest: 1, Origin: jobrecord.Origin{Timestamp: later.UnixMilli()}}), store.WasCancelled)
	Want(t, "after a later send has arrived", Must(s.Get(ctx, "b"))(t).State, store.Cancelled)
}

package storetest

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/private"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

func testCancelAll(t *testing.T, db *sql.DB) {
	s := Start(t, db, store.Options{Lease: time.Hour})
	started := func(id string) *store.Claim {
		return Claim(t, s, store.Job{ID: id, Queue: "work", Task: "t"}, store.Run)
	}
	started("running")
	started("other")
	Finish(s, started("done"), store.Outcome{State: store.Done})
	Finish(s, started("chain"), store.Outcome{State: store.Done, Next: "chain.2"})
	Suspend(s, started("sleeping"), store.StepSleep, "sleeping", time.Hour)
	Suspend(s, started("interrupted"), store.StepSleep, "interrupted", time.Hour)
	replaced := Replacement(t, s, "replaced")
	ids := []string{"running", "running", "done", "chain", "chain.2", "sleeping", "replaced"}
	for i := range 1000 {
		ids = append(ids, fmt.Sprint(i))
	}
	r := s.Runtime(private.Access{})
	Want(t, "cancelled jobs", Must(r.CancelAll(t.Context(), ids))(t), len(ids)-1)
	Want(t, "the running job is told to stop", Must(s.Get(t.Context(), "running"))(t).CancelRequested, true)
	Want(t, "another job is told to stop", Must(s.Get(t.Context(), "other"))(t).CancelRequested, false)
	for _, j := range []store.Job{replaced, {ID: "chain.2", Previous: "chain"}, {ID: "0"}, {ID: "999"}} {
		Claim(t, s, j, store.WasCancelled)
	}
	Want(t, "resumed", Resume(t, s, func() {}), "sleeping")

	Exec(t, db, "UPDATE magne_job SET state = 'cancelled', cancelled = updated WHERE id = 'interrupted'")
	Must(r.CancelAll(t.Context(), nil))(t)
	Want(t, "resumed by a repetition", Resume(t, s, func() {}), "interrupted")
}

func testSweepFinishesCancellation(t *testing.T, db *sql.DB) {
	s := Start(t, db, store.Options{Keep: time.Second}) // makes the sweep frequent
	Suspend(s, Claim(t, s, store.Job{ID: "sleeping", Queue: "work", Task: "t"}, store.Run), store.StepSleep, "sleeping", time.Hour)
	Exec(t, db, "UPDATE magne_job SET state = 'cancelled', cancelled = updated")
	interrupted, interrupt := context.WithCancel(t.Context())
	interrupt()
	_, err := s.Runtime(private.Access{}).CancelAll(interrupted, []string{"sleeping"})
	WantError(t, err, "cancel jobs")
	testenv.Eventually(t, "the job is resumed", func() bool { return Resume(t, s, func() {}) == "sleeping" })
}

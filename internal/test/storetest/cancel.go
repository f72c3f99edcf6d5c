package storetest

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func testCancelAll(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{Lease: time.Hour})
	started := func(id string) *jobstore.Claim {
		return Claim(t, s, jobstore.Job{ID: id, Queue: "work", Task: "t"}, jobstore.Run)
	}
	started("running")
	started("other")
	Finish(s, started("done"), jobstore.Outcome{State: jobstore.Done})
	Finish(s, started("chain"), jobstore.Outcome{State: jobstore.Done, Next: "chain.2"})
	Suspend(s, started("sleeping"), jobstore.StepSleep, "sleeping", time.Hour)
	Suspend(s, started("interrupted"), jobstore.StepSleep, "interrupted", time.Hour)
	replaced := Replacement(t, s, "replaced")
	ids := []string{"running", "running", "done", "chain", "chain.2", "sleeping", "replaced"}
	for i := range 1000 {
		ids = append(ids, fmt.Sprint(i))
	}
	r := s
	Want(t, "cancelled jobs", Must(r.CancelAll(t.Context(), ids))(t), len(ids)-1)
	Want(t, "the running job is told to stop", Must(s.Get(t.Context(), "running"))(t).CancelRequested, true)
	Want(t, "another job is told to stop", Must(s.Get(t.Context(), "other"))(t).CancelRequested, false)
	for _, j := range []jobstore.Job{replaced, {ID: "chain.2", Previous: "chain"}, {ID: "0"}, {ID: "999"}} {
		Claim(t, s, j, jobstore.WasCancelled)
	}
	Want(t, "resumed", Resume(t, s, func() {}), "sleeping")

	Exec(t, db, "UPDATE magne_job SET state = 'cancelled', cancelled = updated WHERE id = 'interrupted'")
	Must(r.CancelAll(t.Context(), nil))(t)
	Want(t, "resumed by a repetition", Resume(t, s, func() {}), "interrupted")
}

func testSweepFinishesCancellation(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{Keep: time.Second}) // makes the sweep frequent
	Suspend(s, Claim(t, s, jobstore.Job{ID: "sleeping", Queue: "work", Task: "t"}, jobstore.Run), jobstore.StepSleep, "sleeping", time.Hour)
	Exec(t, db, "UPDATE magne_job SET state = 'cancelled', cancelled = updated")
	interrupted, interrupt := context.WithCancel(t.Context())
	interrupt()
	_, err := s.CancelAll(interrupted, []string{"sleeping"})
	WantError(t, err, "cancel jobs")
	testenv.Eventually(t, "the job is resumed", func() bool { return Resume(t, s, func() {}) == "sleeping" })
}

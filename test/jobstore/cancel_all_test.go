package jobstore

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
	s := running(t, db, store.Options{Lease: time.Hour})
	started := func(id string) *store.Claim {
		return claim(t, s, store.Job{ID: id, Queue: "work", Task: "t"}, store.Run)
	}
	started("running")
	started("other")
	finish(s, started("done"), store.Outcome{State: store.Done})
	finish(s, started("chain"), store.Outcome{State: store.Done, Next: "chain.2"})
	suspend(s, started("sleeping"), store.StepSleep, "sleeping", time.Hour)
	suspend(s, started("interrupted"), store.StepSleep, "interrupted", time.Hour)
	replaced := replacement(t, s, "replaced")
	ids := []string{"running", "running", "done", "chain", "chain.2", "sleeping", "replaced"}
	for i := range 1000 {
		ids = append(ids, fmt.Sprint(i))
	}
	r := s.Runtime(private.Access{})
	want(t, "cancelled jobs", must(r.CancelAll(t.Context(), ids))(t), len(ids)-1)
	want(t, "the running job is told to stop", must(s.Get(t.Context(), "running"))(t).CancelRequested, true)
	want(t, "another job is told to stop", must(s.Get(t.Context(), "other"))(t).CancelRequested, false)
	for _, j := range []store.Job{replaced, {ID: "chain.2", Previous: "chain"}, {ID: "0"}, {ID: "999"}} {
		claim(t, s, j, store.WasCancelled)
	}
	want(t, "resumed", resume(t, s, func() {}), "sleeping")

	exec(t, db, "UPDATE magne_job SET state = 'cancelled', cancelled = updated WHERE id = 'interrupted'")
	must(r.CancelAll(t.Context(), nil))(t)
	want(t, "resumed by a repetition", resume(t, s, func() {}), "interrupted")
}

func testSweepFinishesCancellation(t *testing.T, db *sql.DB) {
	s := running(t, db, store.Options{Keep: time.Second}) // makes the sweep frequent
	suspend(s, claim(t, s, store.Job{ID: "sleeping", Queue: "work", Task: "t"}, store.Run), store.StepSleep, "sleeping", time.Hour)
	exec(t, db, "UPDATE magne_job SET state = 'cancelled', cancelled = updated")
	interrupted, interrupt := context.WithCancel(t.Context())
	interrupt()
	_, err := s.Runtime(private.Access{}).CancelAll(interrupted, []string{"sleeping"})
	wantError(t, err, "cancel jobs")
	testenv.Eventually(t, "the job is resumed", func() bool { return resume(t, s, func() {}) == "sleeping" })
}

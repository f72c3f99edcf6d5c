package jobstore

import (
	"context"
	"database/sql"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// The message comes back, expired, while the crashed attempt still has its lease.
func testExpiryAfterCrash(t *testing.T, db *sql.DB) {
	m := start(t, "", db, magne.Job[int]{Name: "work"}.Do(func(context.Context, int) error { return nil }))
	storetest.Claim(t, m.System().Store(), jobstore.Job{ID: "a"}, jobstore.Run)
	publish(t, m, "work", "a", map[string]any{"x-magne-expires": "2020-01-01T00:00:00Z"})
	testenv.Eventually(t, "the message is settled", func() bool { s := stats(m); return s.Delivered > 0 && s.InFlight == 0 })
	want(t, "messages dropped during the lease", stats(m).Expired, 0)
	storetest.Exec(t, db, "UPDATE magne_job SET until = 0")
	want(t, "state", must(m.System().Store().Wait(storetest.Context(t), "a"))(t).State, jobstore.Expired)
}

// A step is published twice if its predecessor runs again after a crash. The caller must get no reply
// from the second message while the chain continues.
func testDuplicateStep(t *testing.T, db *sql.DB) {
	m := start(t, "", db, magne.Job[int]{Name: "work"}.Do(func(context.Context, int) error { return nil }))
	s := m.System().Store()
	storetest.Finish(s, storetest.Claim(t, s, jobstore.Job{ID: "c.2"}, jobstore.Run), jobstore.Outcome{State: jobstore.Done, Next: "c.3"})
	publishCall(t, m, "work", "c.2", "caller", map[string]any{"x-magne-parent": "c"})
	testenv.Eventually(t, "the message is acked", func() bool { s := stats(m); return s.Delivered > 0 && s.InFlight == 0 })
	want(t, "replies", stats(m).Answered+stats(m).Unanswered, 0)
	want(t, "dead letters", stats(m).DeadLettered, 0)
}

// A unique job is dropped according to its send time, which must come after all changes of its parent.
func testChildSendTime(t *testing.T, db *sql.DB) {
	child, parent, ctx := magne.Job[int]{Name: "child", Unique: "task"}, magne.Job[int]{Name: "parent"}, storetest.Context(t)
	sent, release := make(chan time.Time), make(chan struct{})
	m := start(t, "", db, child.Do(func(context.Context, int) error { return nil }), parent.Do(func(ctx context.Context, _ int) error {
		_, err := child.Send(ctx, magne.OnSuccess{}, 1, magne.ID("child"))
		sent <- time.Now().Truncate(time.Second)
		<-release
		return err
	}))
	must(parent.Send(ctx, m, 1))(t)
	second := <-sent
	must(magne.Wait[any](ctx, m, must(child.Send(ctx, m, 1))(t)))(t)
	// Move the start of that run just beyond the margin of 2 s after the call of Send.
	must(db.ExecContext(ctx, "UPDATE magne_job SET started = $1 WHERE task = 'child'", second.UnixMilli()+2001))(t)
	testenv.Eventually(t, "the next second has begun", func() bool { return time.Since(second) > time.Second })
	close(release)
	want(t, "state", must(m.System().Store().Wait(ctx, "child"))(t).State, jobstore.Done)
}

package jobstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/task"
)

// Package actors tests the rules of durable tasks on SQLite. The tests here run their statements on
// PostgreSQL too, and their requests through the SDKs.

func testDurableSignals(t *testing.T, db *sql.DB) {
	listen := magne.Func[string, string]{Name: "listen", Durable: true}
	ctx := storetest.Context(t)
	m := start(t, "", db, listen.Do(func(ctx context.Context, heard string) (string, error) {
		text, err := task.WaitFor[string](ctx, "say", time.Hour)
		if err == nil && len(heard+text)%2 == 1 {
			err = task.Restart(ctx, heard+text)
		}
		return heard + text, err
	}))
	for _, text := range []string{"a", "a", "b", "c", "d"} {
		must(magne.SignalWith(ctx, m, "chain", "say", text, magne.SignalOptions{Key: text, Expires: time.Hour}))(t)
	}
	want(t, "result of the chain", must(magne.Pipe(listen.With("", magne.ID("chain")), listen).Call(ctx, m))(t), "abcd")

	must(magne.Signal(ctx, m, "wrong type", "say", 17))(t)
	_, err := listen.Call(ctx, m, "", magne.ID("wrong type"))
	storetest.WantError(t, err, "does not fit the type string")
	must(magne.Signal(ctx, m, "wrong type", "say", "ok"))(t)
	want(t, "result", must(listen.Call(ctx, m, "", magne.ID("wrong type")))(t), "ok")
	_, err = magne.SignalWith(ctx, m, "a", "say", 1, magne.SignalOptions{Expires: 400 * day})
	storetest.WantError(t, err, "366 days")
}

func testDurableCancellation(t *testing.T, db *sql.DB) {
	member, role := approval()
	order := magne.Func[int, int]{Name: "order", Durable: true}
	refunds := make(chan string, 1)
	ctx := storetest.Context(t)
	m := start(t, "", db, role, order.Do(func(ctx context.Context, _ int) (int, error) {
		_, err := task.Step(ctx, "charge", func(context.Context) (string, error) { return "payment", nil })
		_, gatherErr := magne.Gather(ctx, "g", time.Hour, member.With(9))
		return 0, errors.Join(err, gatherErr)
	}), order.OnFailure(func(ctx context.Context, _ int, _ task.Failure) error {
		payment, charged, err := task.Recorded[string](ctx, "charge")
		if charged {
			refunds <- payment
		}
		return err
	}))
	must(order.Send(ctx, m, 0, magne.ID("a")))(t)
	testenv.Eventually(t, "both jobs wait", func() bool { return storetest.CountRows(t, db, "magne_suspended") == 2 })
	want(t, "waits", fmt.Sprint(must(magne.Status(ctx, m, "a"))(t).WaitsFor), "[{g gather}]")
	must(magne.Cancel(ctx, m, "a"))(t)
	want(t, "state of the member", must(magne.Status(ctx, m, "a/g/1"))(t).State, jobstore.Cancelled)
	testenv.Eventually(t, "the hook has run", func() bool { return len(refunds) == 1 })
	want(t, "refund", <-refunds, "payment")
}

// TestBranchesOfADurableTask has a branch that gathers jobs while another waits for a signal.
func TestBranchesOfADurableTask(t *testing.T) {
	t.Parallel()
	for _, language := range []string{"async", "node"} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			charges := filepath.Join(t.TempDir(), "charges")
			a := instance.Start(t, instance.Setup{Top: sqliteStore(t, ""), Pools: stepsPool(t, "work", language, 1, charges, "store: true")})
			a.Look(0, "publish", "--queue", "work", "--id", "a", "branches")
			awaitStatus(t, a, "a", func(r jobstore.Record) bool { return fmt.Sprint(r.WaitsFor) == "[{approved signal} {printed signal}]" })
			for range 2 {
				a.Look(0, "job", "signal", "a", "spare", "1", "--key", "once", "--expires", "1h")
			}
			instance.Contains(t, a.Look(0, "job", "status", "a"), "unread")
			want(t, "steps", len(must(jobsOf(a).Get(t.Context(), "a"))(t).Steps), 6)
			a.Look(0, "job", "signal", "a", "printed")
			a.Look(0, "job", "signal", "a", "approved", `"ada"`)
			instance.Contains(t, a.Look(0, "job", "wait", "a"), "ada 20 no paper")
		})
	}
}

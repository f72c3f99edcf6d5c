package jobstore

import (
	"context"
	"database/sql"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/task"
)

func testMembersOfAJobSentAgain(t *testing.T, db *sql.DB) {
	var runs [3]atomic.Int64
	var sent atomic.Int64
	sum := magne.Func[int, int]{Name: "sum", Durable: true}
	part := magne.Func[[2]int, int]{Name: "part", Durable: true}
	ctx := storetest.Context(t)
	m := start(t, "", db, sum.Do(func(ctx context.Context, _ int) (total int, err error) {
		now := int(sent.Add(1)) // the arguments of the members differ from run to run
		all, err := magne.Gather(ctx, "g", time.Hour, part.With([2]int{1, now}), part.With([2]int{2, now}))
		for _, o := range all {
			if o.State != jobstore.Done {
				return 0, task.Discard(errors.New("a member is not done"))
			}
			total += o.Result
		}
		return total, err
	}), part.Do(func(ctx context.Context, args [2]int) (int, error) {
		return task.Step(ctx, "work", func(context.Context) (int, error) {
			if n := args[0]; runs[n].Add(1) <= 2 && n == 2 {
				return 0, task.Discard(errors.New("the service is down"))
			}
			return args[0], nil
		})
	}))
	for range 2 {
		_, err := sum.Wait(ctx, m, must(sum.Send(ctx, m, 0, magne.ID("a")))(t))
		storetest.WantError(t, err, "a member is not done")
	}
	want(t, "result", must(sum.Call(ctx, m, 0, magne.ID("a")))(t), 3)
	want(t, "runs of the members", [2]int64{runs[1].Load(), runs[2].Load()}, [2]int64{1, 3})
	must(part.Wait(ctx, m, "a/g/2"))(t)
	want(t, "records that are kept as long as dead letters", storetest.CountRows(t, db, "magne_job WHERE state = 'done' AND until - updated > 86400000"), 1)
}

func testLateSuccessOfAMember(t *testing.T, db *sql.DB) {
	var runs atomic.Int64
	finish := make(chan struct{})
	order := magne.Func[int, int]{Name: "order", Durable: true}
	charge := magne.Func[int, int]{Name: "charge"}
	ctx := storetest.Context(t)
	m := start(t, "", db, order.Do(func(ctx context.Context, amount int) (int, error) {
		all, err := magne.Gather(ctx, "g", time.Hour, charge.With(amount))
		if err != nil {
			return 0, err
		}
		if all[0].State != jobstore.Done {
			return 0, task.Discard(errors.New("the member is not done"))
		}
		return all[0].Result, nil
	}), charge.Do(func(ctx context.Context, amount int) (int, error) {
		runs.Add(1)
		select {
		case <-finish:
			return amount, nil
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}))
	must(order.Send(ctx, m, 7, magne.ID("a")))(t)
	testenv.Eventually(t, "the parent waits", func() bool { return storetest.CountRows(t, db, "magne_suspended") == 1 })
	storetest.Exec(t, db, "UPDATE magne_step SET due = at WHERE job = 'a' AND value IS NULL")
	storetest.Exec(t, db, "UPDATE magne_suspended SET due = 1 WHERE job = 'a'")
	_, err := order.Wait(ctx, m, "a")
	storetest.WantError(t, err, "the member is not done")
	close(finish)
	must(charge.Wait(ctx, m, "a/g/1"))(t)

	const twoDays = "172800000"
	storetest.Exec(t, db, "UPDATE magne_job SET updated = updated - "+twoDays+", until = until - "+twoDays)
	must(storetest.Start(t, db, jobstore.Options{}).Sweep(ctx))(t)
	want(t, "result", must(order.Call(ctx, m, 7, magne.ID("a")))(t), 7)
	want(t, "runs of the member", runs.Load(), 1)
}

func testLateReportOfAResentMember(t *testing.T, db *sql.DB) {
	s := storetest.Start(t, db, jobstore.Options{})
	ctx := t.Context()
	parent := storetest.Claim(t, s, jobstore.Job{ID: "a", Queue: "q"}, jobstore.Run)
	must(s.RecordStep(ctx, parent, jobstore.StepKey{Kind: jobstore.StepGather, Name: "g"}, 1, []byte("1")))(t)
	must(s.ForgetMembers(ctx, parent, []string{"g/1"}, false))(t)
	reportCancelled := func() int {
		err := s.ReportMember(ctx, jobstore.Membership{Parent: "a", Name: "g/1"}, jobstore.Record{ID: "a/g/1", State: jobstore.Cancelled})
		want(t, "the error of ReportMember", err, nil)
		return storetest.CountRows(t, db, "magne_step WHERE name = 'member:g/1'")
	}
	want(t, "outcomes after the earlier cancellation", reportCancelled(), 0)
	storetest.Exec(t, db, "UPDATE magne_step SET value = '1' WHERE name = 'resend:g/1'") // not the same millisecond
	must(s.Cancel(ctx, "a/g/1"))(t)
	want(t, "outcomes after a new cancellation", reportCancelled(), 1)
}

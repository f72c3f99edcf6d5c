package jobstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/task"
)

func testRuntimeRecordsFailedAttempts(t *testing.T, db *sql.DB) {
	var runs atomic.Int64
	work := magne.Job[bool]{Name: "work"}
	ctx := storetest.Context(t)
	began := time.Now().Add(-time.Second)
	m := start(t, "", db, work.Do(func(_ context.Context, recovers bool) error {
		switch n := runs.Add(1); {
		case n == 1:
			return task.Retry(errors.New("a snooze is not a failure"), time.Millisecond)
		case n == 3 && recovers:
			return nil
		default:
			return fmt.Errorf("run %d", n)
		}
	}))
	for _, c := range []struct {
		recovers bool
		want     string
	}{{true, "done, 1: run 2"}, {false, "failed, 1: run 4, 2: run 5"}} {
		id := must(work.Send(ctx, m, c.recovers))(t)
		_, _ = magne.Wait[any](ctx, m, id) // the state is checked below
		r := must(magne.Status(ctx, m, id))(t)
		got := string(r.State)
		for _, f := range r.Failures {
			got += fmt.Sprintf(", %d: %s", f.Attempt, f.Message)
			want(t, "an attempt has its host, start and duration", f.Node == r.Node && f.Started.After(began) && f.Seconds > 0, true)
		}
		want(t, "history", got, c.want)
	}
}

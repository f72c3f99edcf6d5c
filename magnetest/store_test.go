package magnetest_test

import (
	"context"
	"errors"
	"path/filepath"
	"testing"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/magnetest"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

// Jobs that wait from before a restart run while Start has not returned yet.
func TestHandlersUseTheRuntimeFromTheFirstJob(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Timeout)
	defer cancel()
	db, err := database.Open("sqlite:"+filepath.Join(t.TempDir(), "jobs.db"), database.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	records, err := store.Open(ctx, db, store.Options{})
	if err != nil {
		t.Fatal(err)
	}
	first, double := magne.Func[int, int]{Name: "first"}, magne.Func[int, int]{Name: "double"}
	doubling := double.Do(func(_ context.Context, n int) (int, error) { return 2 * n, nil })
	o := magne.Options{Dir: t.TempDir(), Store: records}
	var id string
	t.Run("before the restart", func(t *testing.T) {
		if id, err = first.Send(ctx, magnetest.StartWith(t, o, first, doubling), 21); err != nil {
			t.Fatal(err)
		}
	})
	o.Configure = func(o *actors.Options) { o.Pools[1].Retry.MaxAttempts = 1 }
	m := magnetest.StartWith(t, o, doubling, first.Do(func(ctx context.Context, n int) (int, error) {
		if !task.Current(ctx).LastAttempt {
			return 0, errors.New("the only attempt is not the last one")
		}
		if _, err := magne.Cancel(ctx, magne.From(ctx), "another"); err != nil {
			return 0, err
		}
		return double.Call(ctx, magne.From(ctx), n)
	}))
	if got, err := first.Wait(ctx, m, id); got != 42 || err != nil {
		t.Errorf("got %d and %v, want 42", got, err)
	}
}

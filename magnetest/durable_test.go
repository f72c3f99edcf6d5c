package magnetest_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/magnetest"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

func TestRecorderRunsADurableTaskAgainAfterEachWait(t *testing.T) {
	order := magne.Func[int, string]{Name: "order", Durable: true, Retry: &task.RetryPolicy{MaxAttempts: 3}}
	var r magnetest.Recorder
	var events []string
	call := func(ctx context.Context, name string, err error) error {
		_, err = task.Step(ctx, name, func(context.Context) (any, error) {
			events = append(events, name)
			return nil, err
		})
		return err
	}
	magnetest.Stub(&r, order, func(ctx context.Context, _ int) (string, error) {
		events = append(events, "run")
		_, err := magne.Job[int]{Name: "mail"}.Send(ctx, magne.OnSuccess{}, 1)
		if err := errors.Join(err, call(ctx, "charge", nil)); err != nil {
			return "", err
		}
		if _, err := task.WaitFor[string](ctx, "approved", time.Hour); err != nil {
			return "", err
		}
		if err := call(ctx, "ship", errors.New("no stock")); err != nil {
			return "", errors.Join(err, call(ctx, "refund", nil))
		}
		return "shipped", nil
	})
	r.Signal("approved", "ada")
	if _, err := order.Call(t.Context(), &r, 17); err == nil || !strings.Contains(err.Error(), "no stock") {
		t.Errorf("got %v, want the failure of ship", err)
	}
	got := fmt.Sprint(events, r.Steps(), len(r.Messages()))
	if want := "[run charge run ship ship ship refund] [step charge signal approved failure ship step refund] 2"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestDurableWaitsFollowTheClockOfSynctest(t *testing.T) {
	path := filepath.Join(t.TempDir(), "jobs.db")
	synctest.Test(t, func(t *testing.T) {
		db, err := database.Open("sqlite:"+path, database.Options{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = db.Close() })
		records, err := store.Open(t.Context(), db, store.Options{})
		if err != nil {
			t.Fatal(err)
		}
		nap := magne.Func[int, time.Time]{Name: "nap", Durable: true}
		m := magnetest.StartWith(t, magne.Options{Store: records}, nap.Do(func(ctx context.Context, _ int) (time.Time, error) {
			return time.Now(), task.Sleep(ctx, "nap", 2*time.Minute)
		}))
		began := time.Now()
		ended, err := nap.Call(t.Context(), m, 0)
		if got := ended.Sub(began).Round(time.Minute); got != 2*time.Minute || err != nil {
			t.Errorf("got a sleep of %v and the error %v, want 2m", got, err)
		}
	})
}

func TestAStubMaySend1000NewChildJobsInEachRun(t *testing.T) {
	for isDurable, want := range map[bool]int{false: 1000, true: 1002} {
		fan := magne.Func[int, int]{Name: "fan", Durable: isDurable}
		var r magnetest.Recorder
		magnetest.Stub(&r, fan, func(ctx context.Context, count int) (int, error) {
			for i := range count {
				if _, err := task.Send(ctx, task.Job{Name: "child"}); err != nil {
					return 0, fmt.Errorf("after %d jobs: %w", i, err)
				}
				if i != 1 {
					continue
				}
				if err := task.Sleep(ctx, "pause", time.Hour); err != nil {
					return 0, err
				}
			}
			return count, nil
		})
		_, err := fan.Call(t.Context(), &r, want+1)
		if text := fmt.Sprintf(`after %d jobs: task: send "child": a task may send`, want); !strings.Contains(fmt.Sprint(err), text) {
			t.Errorf("durable %v: got %v, want an error with %q", isDurable, err, text)
		}
		if _, err := fan.Call(t.Context(), &r, want); err != nil {
			t.Errorf("durable %v: got %v for %d jobs, want no error", isDurable, err, want)
		}
	}
}

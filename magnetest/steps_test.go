package magnetest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/magnetest"
	"github.com/magne-actors/magne-actors/task"
)

func TestRecorderRunsSteps(t *testing.T) {
	ship := magne.Func[int, int]{Name: "ship"}
	order := func(ctx context.Context) (string, error) {
		paid, err := task.Step(ctx, "charge", func(context.Context) (int, error) { return 17, nil })
		if err := errors.Join(err, task.Sleep(ctx, "pause", 300*24*time.Hour)); err != nil {
			return "", err
		}
		by, err := task.WaitFor[string](ctx, "approved", time.Hour)
		if err != nil {
			return "", err
		}
		parcels, err := magne.Gather(ctx, "parcels", time.Hour, ship.With(1), ship.With(-1))
		if err != nil {
			return "", err
		}
		return fmt.Sprintf("%d %s %d %s", paid, by, parcels[0].Result, parcels[1].State), nil
	}
	if _, err := order(new(magnetest.Recorder).Context(t.Context())); !errors.Is(err, task.ErrWaitTimeout) {
		t.Errorf("without a signal: got %v", err)
	}

	var r magnetest.Recorder
	r.Signal("approved", "ada")
	magnetest.Stub(&r, ship, func(_ context.Context, n int) (int, error) {
		if n < 0 {
			return 0, errors.New("no such parcel")
		}
		return 2 * n, nil
	})
	ctx := r.Context(t.Context())
	if got, err := order(ctx); got != "17 ada 2 failed" || err != nil {
		t.Errorf(`got %q, %v, want "17 ada 2 failed"`, got, err)
	}
	if got := r.Steps(); !slices.Equal(got, []string{"step charge", "sleep pause", "signal approved", "gather parcels"}) {
		t.Errorf("got the steps %q", got)
	}
	if err := task.Sleep(ctx, "pause", 0); task.ErrorKind(err) != task.KindStepError {
		t.Errorf("a name that is used twice: got %v", err)
	}
}

func TestGatherReturnsAnErrorForAMemberWithoutItsResult(t *testing.T) {
	ratio := magne.Func[float64, float64]{Name: "ratio"}
	var r magnetest.Recorder
	magnetest.Stub(&r, ratio, func(_ context.Context, n float64) (float64, error) { return 1 / n, nil })
	members, err := magne.Gather(r.Context(t.Context()), "all", time.Hour, ratio.With(2), ratio.With(0))
	if err != nil || members[0].Result != 0.5 || members[1].State != "done" {
		t.Fatalf("got %+v, %v, want two members that are done", members, err)
	}
	if failed, ok := errors.AsType[*publisher.TaskError](members[1].Err); !ok || failed.Kind != "result" {
		t.Errorf("got %v, want an error of the kind result", members[1].Err)
	}
}

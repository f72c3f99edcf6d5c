package magne_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/magnetest"
	"github.com/magne-actors/magne-actors/task"
)

func TestSendMany(t *testing.T) {
	ctx := t.Context()
	number := magne.Job[int]{Name: "number", Concurrency: 1}
	ran := make(chan string, 2000)
	m := magnetest.Start(t, number.Do(func(ctx context.Context, _ int) error {
		ran <- task.Current(ctx).ID
		return nil
	}))
	for name, second := range map[string]magne.Chain[any]{
		"the same id":   number.With(2, magne.ID("first")),
		"a priority":    number.With(2, magne.Priority(1)),
		"expired":       number.With(2, magne.Until(time.Unix(1, 0))),
		"a replacement": number.With(2, magne.ID("second"), magne.Replace()),
	} {
		if ids, err := magne.SendMany(ctx, m, number.With(1, magne.ID("first")), second); ids != nil || !strings.Contains(fmt.Sprint(err), "job 2") {
			t.Errorf("%s: got %v, %v, want an error about job 2", name, ids, err)
		}
	}
	ids, err := number.SendMany(ctx, m, make([]int, 1500)) // more than the publisher's window
	if err != nil || len(ids) != 1500 {
		t.Fatalf("got %d ids, %v", len(ids), err)
	}
	for i, want := range ids {
		if got := <-ran; got != want {
			t.Fatalf("job %d: got the id %s, want %s", i, got, want)
		}
	}

	ids, err = magne.SendMany(ctx, m, magne.Job[int]{Name: "no-queue"}.With(1), number.With(2))
	failed, ok := errors.AsType[*magne.BatchError](err)
	if !ok || !errors.Is(err, broker.ErrUnroutable) || failed.Results[1] != nil || <-ran != ids[1] {
		t.Errorf("got %v, want a BatchError for only the first job", err)
	}
}

func TestFromSendsToARecorder(t *testing.T) {
	var r magnetest.Recorder
	ctx := r.Context(t.Context())
	double := magne.Func[int, int]{Name: "double"}
	magnetest.Stub(&r, double, func(_ context.Context, n int) (int, error) { return 2 * n, nil })
	if _, err := double.SendMany(ctx, magne.From(ctx), []int{1, 2}); err != nil {
		t.Error(err)
	}
	if got, err := double.Call(ctx, magne.From(ctx), 3); got != 6 {
		t.Errorf("got %d, %v, want 6", got, err)
	}
	if got := magnetest.Sent(t, &r, magne.Job[int](double)); !slices.Equal(got, []int{1, 2, 3}) {
		t.Errorf("got %v, want 1 to 3", got)
	}
}

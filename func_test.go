package magne_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/magnetest"
	"github.com/magne-actors/magne-actors/task"
)

type Size struct{ Width, Height int }

// TestCall: the caller gets the result in its type, or why there is none.
func TestCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		measure := magne.Func[Resize, Size]{Name: "measure", Queue: "images"}
		m := magnetest.Start(t, measure.Do(func(ctx context.Context, r Resize) (Size, error) {
			switch r.Width {
			case 0:
				return Size{}, task.Discard(errors.New("no width"))
			case 1:
				<-ctx.Done()
			}
			return Size{r.Width, r.Width / 2}, ctx.Err()
		}))
		if got, err := measure.Call(t.Context(), m, Resize{Width: 640}); got != (Size{640, 320}) || err != nil {
			t.Errorf("got %v, %v, want {640 320}", got, err)
		}
		_, err := measure.Call(t.Context(), m, Resize{}, magne.ID("a"))
		if failed, ok := errors.AsType[*publisher.TaskError](err); !ok || failed.ID != "a" || failed.Message != "no width" {
			t.Errorf(`got %v, want a TaskError with the id a and the message "no width"`, err)
		}
		short, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := measure.Call(short, m, Resize{Width: 1}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("after a minute: %v", err)
		}
		if _, err := (magne.Func[int, int]{Name: "nobody"}).Call(t.Context(), m, 1); !errors.Is(err, broker.ErrUnroutable) {
			t.Errorf("without a queue: %v", err)
		}
		if _, err := (magne.Func[Resize, string]{Name: "measure", Queue: "images"}).Call(t.Context(), m, Resize{Width: 2}); err == nil {
			t.Error("a struct was taken for a string")
		}
	})
}

// A job with a result, for which the sender waits.
func ExampleFunc() {
	half := magne.Func[int, int]{Name: "half"}
	ctx := context.Background()
	m, err := magne.Start(ctx, magne.Options{InMemory: true}, half.Do(func(_ context.Context, n int) (int, error) { return n / 2, nil }))
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(half.Call(ctx, m, 84))
	_ = m.Stop(ctx)
	// Output: 42 <nil>
}

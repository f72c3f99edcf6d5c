package magnetest_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/publisher"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/magnetest"
)

// TestRecorder: what is refused is not recorded, and jobs of other kinds are not mixed up.
func TestRecorder(t *testing.T) {
	var r magnetest.Recorder
	other := magne.Job[int]{Name: "mail", Queue: "other"}
	if _, err := other.Send(t.Context(), &r, 7); err != nil {
		t.Fatal(err)
	}
	if _, err := (magne.Job[int]{Name: "no name"}).Send(t.Context(), &r, 7); !errors.Is(err, broker.ErrInvalid) {
		t.Errorf("got %v, want ErrInvalid", err)
	}
	if len(r.Messages()) != 1 || len(magnetest.Sent(t, &r, mail)) != 0 || magnetest.Sent(t, &r, other)[0] != 7 {
		t.Errorf("got %v, want only the job with the argument 7 in the queue other", r.Messages())
	}
	r.Err = context.DeadlineExceeded
	if err := signUp(t.Context(), &r, "ada"); !errors.Is(err, r.Err) || len(r.Messages()) != 1 {
		t.Errorf("got %v and %d messages, want %v and 1", err, len(r.Messages()), r.Err)
	}
}

func TestRecorderAnswersCalls(t *testing.T) {
	var r magnetest.Recorder
	double, half := magne.Func[int, int]{Name: "double"}, magne.Func[int, int]{Name: "half"}
	magnetest.Stub(&r, double, func(_ context.Context, n int) (int, error) { return 2 * n, nil })
	if got, err := magne.Pipe(double.With(3), double).Call(t.Context(), &r); got != 12 || err != nil {
		t.Errorf("got %d, %v, want 12", got, err)
	}
	if got := magnetest.Sent(t, &r, magne.Job[int](double)); !slices.Equal(got, []int{3, 6}) {
		t.Errorf("got the calls %v, want [3 6]", got)
	}
	if _, err := half.Call(t.Context(), &r, 1); err == nil || !strings.Contains(err.Error(), "magnetest.Stub") {
		t.Errorf("without a stub: got %v", err)
	}
	magnetest.Stub(&r, half, func(context.Context, int) (int, error) { return 0, errors.New("odd") })
	_, err := half.Call(t.Context(), &r, 1)
	if failed, ok := errors.AsType[*publisher.TaskError](err); !ok || failed.Message != "odd" {
		t.Errorf("got %v, want a TaskError", err)
	}
}

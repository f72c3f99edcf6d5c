package magne_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/magnetest"
	"github.com/magne-actors/magne-actors/task"
)

type tally struct{ Words int }

var (
	split  = magne.Func[string, []string]{Name: "split"}
	count  = magne.Func[[]string, *tally]{Name: "count"}
	half   = magne.Func[*tally, float64]{Name: "half"}
	report = magne.Job[float64]{Name: "report"}
)

// TestChain: slices, structs and single values get from step to step, over several queues.
func TestChain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin, reports := time.Now(), make(chan string)
		halved := magne.Pipe(magne.Pipe(split.With("a b c"), count), half)
		plan := magne.Job[struct{}]{Name: "plan"}
		m := magnetest.Start(t,
			split.Do(func(_ context.Context, s string) ([]string, error) { return strings.Fields(s), nil }),
			count.Do(func(_ context.Context, words []string) (*tally, error) { return &tally{len(words)}, nil }),
			half.Do(func(_ context.Context, n *tally) (float64, error) { return float64(n.Words) / 2, nil }),
			report.Do(func(ctx context.Context, n float64) error {
				reports <- fmt.Sprint(task.Current(ctx).ID, " ", n, time.Since(begin).Truncate(time.Minute))
				return nil
			}),
			plan.Do(func(ctx context.Context, _ struct{}) error {
				twice := magne.Then(magne.Pipe(halved, report, magne.In(time.Minute)), report.With(7, magne.In(time.Minute)))
				_, err := twice.Send(ctx, magne.OnSuccess{})
				return err
			}))
		if got, err := halved.Call(t.Context(), m); got != 1.5 || err != nil {
			t.Errorf("got %v, %v, want 1.5", got, err)
		}
		if _, err := plan.Send(t.Context(), m, struct{}{}, magne.ID("p")); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"p/1.4 1.5 1m0s", "p/1.5 7 2m0s"} {
			if got := <-reports; got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	})
}

func TestChainThatIsWrongIsNotSent(t *testing.T) {
	var r magnetest.Recorder
	for want, c := range map[string]magne.Chain[any]{
		"the chain is empty":              {},
		`step 2, "report": the arguments`: magne.Then(split.With(""), report.With(math.NaN())),
		"in the past":                     magne.Pipe(half.With(nil), report, magne.In(-1)),
		"use In, not At":                  magne.Pipe(half.With(nil), report, magne.At(time.Now())),
		"step 2: want a task name":        magne.Pipe(half.With(nil), magne.Job[float64]{Name: "a b"}),
	} {
		if _, err := c.Send(t.Context(), &r); err == nil || !strings.Contains(err.Error(), want) || len(r.Messages()) > 0 {
			t.Errorf("got %v and %d messages, want %q and none", err, len(r.Messages()), want)
		}
	}
}

func TestOnSuccessOutsideOfATask(t *testing.T) {
	if _, err := report.Send(t.Context(), magne.OnSuccess{}, 1); !errors.Is(err, task.ErrNotRunning) {
		t.Errorf("got %v, want ErrNotRunning", err)
	}
	var r magnetest.Recorder
	_, err := report.Send(r.Context(t.Context()), magne.OnSuccess{}, 2)
	if got := magnetest.Sent(t, &r, report); err != nil || len(got) != 1 || got[0] != 2 {
		t.Errorf("with a Recorder: got %v, %v, want [2]", got, err)
	}
}

package task

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/internal/taskcontext"
)

// lateTimer is a context whose timer fires a millisecond after its deadline.
type lateTimer struct{ context.Context }

func (c lateTimer) Deadline() (time.Time, bool) {
	deadline, limited := c.Context.Deadline()
	return deadline.Add(-time.Millisecond), limited
}

// strictRunner carries out requests only until the job's context has ended.
type strictRunner struct{ job context.Context }

func (r strictRunner) RunStep(request taskcontext.StepRequest) (json.RawMessage, error) {
	return request.Value, r.job.Err()
}

func TestStepThatStopsAtTheDeadlineIsNotRecorded(t *testing.T) {
	for early, want := range map[time.Duration]error{0: context.DeadlineExceeded, time.Nanosecond: nil} {
		synctest.Test(t, func(t *testing.T) {
			job, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			ctx := context.WithValue(lateTimer{job}, taskcontext.StepsKey{}, strictRunner{job})
			_, err := Step(ctx, "read", func(ctx context.Context) (string, error) {
				deadline, _ := ctx.Deadline()
				<-time.After(time.Until(deadline) - early) // as a socket with that deadline does
				return "the rows so far", nil
			})
			if !errors.Is(err, want) {
				t.Errorf("%v before the deadline: got %v, want %v", early, err, want)
			}
		})
	}
}

// detached has its parent's deadline, but is never cancelled.
type detached struct {
	context.Context
	done chan struct{}
}

func (d detached) Done() <-chan struct{} { return d.done }
func (detached) Err() error              { return nil }

func TestStepReturnsIfItsContextOutlivesItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		expired, cancel := context.WithTimeout(t.Context(), 0)
		defer cancel()
		for _, done := range []chan struct{}{nil, make(chan struct{})} {
			ctx := context.WithValue(detached{expired, done}, taskcontext.StepsKey{}, strictRunner{t.Context()})
			got, err := Step(ctx, "read", func(context.Context) (string, error) { return "all rows", nil })
			if got != "all rows" || err != nil {
				t.Errorf("got %q and %v, want the result", got, err)
			}
		}
	})
}

package magnetest_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/magnetest"
	"github.com/magne-actors/magne-actors/task"
)

func TestFailureHookRunsOnceAfterTheLastAttempt(t *testing.T) {
	for how, reason := range map[string]string{"hang": "timeout", "panic": "panic"} {
		var log bytes.Buffer
		synctest.Test(t, func(t *testing.T) {
			export := magne.Job[string]{Name: "export", Timeout: time.Second}
			failures := make(chan task.Failure, 10)
			m := magnetest.StartWith(t, magne.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))},
				export.Do(func(ctx context.Context, how string) error {
					if how == "panic" {
						panic("boom")
					}
					<-ctx.Done()
					return ctx.Err()
				}),
				export.OnFailure(func(_ context.Context, got string, f task.Failure) error {
					if got != how {
						t.Errorf("got the argument %q, want %q", got, how)
					}
					failures <- f
					return nil
				}))
			id, err := export.Send(t.Context(), m, how)
			if err != nil {
				t.Fatal(err)
			}
			<-time.After(2 * time.Minute)
			if len(failures) != 1 {
				t.Fatalf("%s: the hook ran %d times, want once", how, len(failures))
			}
			if f := <-failures; f.JobID != id || f.Reason != reason || f.Attempt != 5 {
				t.Errorf("got %+v, want the job %s, the reason %s and attempt 5", f, id, reason)
			}
		})
		if got, want := strings.Count(log.String(), "level=ERROR"), map[string]int{"panic": 5}[how]; got != want {
			t.Errorf("%s: got %d lines at ERROR, want %d", how, got, want)
		}
	}
}

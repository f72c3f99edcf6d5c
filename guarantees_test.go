package magne_test

import (
	"context"
	"encoding/json"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/magnetest"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

// This file tests guarantees of the manual through the Go API. test/README.md lists all guarantees.

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newStore(t *testing.T) *store.Store {
	t.Helper()
	db, err := database.Open("sqlite:"+filepath.Join(t.TempDir(), "jobs.db"), database.Options{})
	noError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	records, err := store.Open(t.Context(), db, store.Options{})
	noError(t, err)
	return records
}

func TestADelayedJobIsNeverEarlyAndLessThanASecondLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		started := make(chan time.Time, 1)
		remind := magne.Job[int]{Name: "remind"}
		m := magnetest.Start(t, remind.Do(func(context.Context, int) error {
			started <- time.Now()
			return nil
		}))
		for _, delay := range []time.Duration{time.Millisecond, 1990 * time.Millisecond, 63 * time.Second, 10 * time.Minute} {
			due := time.Now().Add(delay)
			_, err := remind.Send(t.Context(), m, 1, magne.In(delay))
			noError(t, err)
			if late := (<-started).Sub(due); late < 0 || late >= time.Second {
				t.Errorf("a delay of %v: got a start %v after its due time, want 0 to 1s", delay, late)
			}
		}
	})
}

func TestDueJobsAndRetriesJoinTheEndOfAQueueWithoutConsumers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		done := make(chan string, 4)
		work := magne.Job[string]{Name: "work", Concurrency: 1, Retry: &task.RetryPolicy{Initial: 10 * time.Second}}
		m := magnetest.Start(t, work.Do(func(ctx context.Context, name string) error {
			if name == "retried" && task.Current(ctx).Attempt == 1 {
				return errors.New("not yet")
			}
			done <- name
			return nil
		}))
		send := func(name string, options ...magne.Option) {
			_, err := work.Send(t.Context(), m, name, options...)
			noError(t, err)
		}
		send("retried")
		send("delayed", magne.In(30*time.Second))
		<-time.After(time.Second)
		noError(t, m.System().Pause(t.Context(), "work"))
		send("first")
		<-time.After(time.Minute)
		send("last")
		noError(t, m.System().Resume(t.Context(), "work"))
		for _, want := range []string{"first", "retried", "delayed", "last"} {
			if got := <-done; got != want {
				t.Errorf("got the job %q, want %q", got, want)
			}
		}
	})
}

func TestEachRunOfADurableJobHasTheWholeTimeoutAndCountsForItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 3 * time.Second
		started := make(chan time.Time, 2)
		order := magne.Job[int]{Name: "order", Durable: true, Timeout: timeout, RateLimit: "3/m"}
		m := magnetest.StartWith(t, magne.Options{Store: newStore(t)}, order.Do(func(ctx context.Context, _ int) error {
			if deadline, _ := ctx.Deadline(); time.Until(deadline).Round(time.Second) != timeout {
				t.Errorf("got a timeout of %v, want %v", time.Until(deadline), timeout)
			}
			started <- time.Now()
			return task.Sleep(ctx, "pause", 5*time.Second)
		}))
		_, err := order.Send(t.Context(), m, 1)
		noError(t, err)
		first := <-started
		if gap := (<-started).Sub(first).Round(time.Second); gap < 20*time.Second {
			t.Errorf("got %v between the runs, want at least 20s", gap)
		}
	})
}

func TestSpansHaveNoArgumentsOrResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		exporter := tracetest.NewInMemoryExporter()
		options := magne.Options{Store: newStore(t), TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSyncer(exporter))}
		login := magne.Func[string, string]{Name: "login", Durable: true}
		m := magnetest.StartWith(t, options, login.Do(func(ctx context.Context, _ string) (string, error) {
			return task.Step(ctx, "token", func(context.Context) (string, error) { return "secret result", nil })
		}))
		_, err := login.Call(t.Context(), m, "secret argument")
		noError(t, err)
		synctest.Wait()
		spans, err := json.Marshal(exporter.GetSpans())
		noError(t, err)
		for text, want := range map[string]bool{"send login": true, "process login": true, "step token": true, "secret": false} {
			if got := strings.Contains(string(spans), text); got != want {
				t.Errorf("the spans contain %q: got %t, want %t", text, got, want)
			}
		}
	})
}

package magne_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/magnetest"
	"github.com/magne-actors/magne-actors/task"
)

// wait returns how long it waited: for the given number of seconds, or until its time limit.
func wait(ctx context.Context, seconds int) (time.Duration, error) {
	began := time.Now()
	select {
	case <-time.After(time.Duration(seconds) * time.Second):
	case <-ctx.Done():
	}
	return time.Since(began), nil
}

func TestConcurrencyOfAJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fetch := magne.Func[int, time.Duration]{Name: "fetch", Concurrency: 50}
		m, began := magnetest.Start(t, fetch.Do(wait)), time.Now()
		var calls sync.WaitGroup
		for range 100 {
			calls.Go(func() {
				if _, err := fetch.Call(t.Context(), m, 60); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		if got := time.Since(began).Round(time.Minute); got != 2*time.Minute {
			t.Errorf("100 jobs of a minute took %v of simulated time, want 2m", got)
		}
	})
}

func TestTimeoutsOfJobsInOneQueue(t *testing.T) {
	for _, limits := range [][2]time.Duration{{time.Second, time.Minute}, {0, time.Minute}} {
		synctest.Test(t, func(t *testing.T) {
			a := magne.Func[int, time.Duration]{Name: "a", Queue: "q", Timeout: limits[0]}
			b := magne.Func[int, time.Duration]{Name: "b", Queue: "q", Timeout: limits[1]}
			m := magnetest.Start(t, a.Do(wait), b.Do(wait))
			for _, f := range []magne.Func[int, time.Duration]{a, b} {
				want := f.Timeout
				if want == 0 {
					want = 100 * time.Second
				}
				if got, err := f.Call(t.Context(), m, 100); got != want || err != nil {
					t.Errorf("limits %v: %s waited %v, %v, want %v", limits, f.Name, got, err, want)
				}
			}
		})
	}
}

func TestConflictingConcurrencyIsRefused(t *testing.T) {
	_, err := magne.Start(t.Context(), magne.Options{InMemory: true, Concurrency: 2},
		magne.Job[int]{Name: "a", Queue: "q", Concurrency: 9}.Do(ignore), magne.Job[int]{Name: "b", Queue: "q"}.Do(ignore),
		magne.Job[int]{Name: "c", Timeout: -1}.Do(ignore))
	for _, want := range []string{"Concurrency 9 and 2", `job "c": Concurrency (0) and Timeout (-1ns)`} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestANewerSenderAddsAField(t *testing.T) {
	type (
		old   struct{ To string }
		newer struct{ To, Language string }
	)
	synctest.Test(t, func(t *testing.T) {
		to := func(_ context.Context, a old) (string, error) { return a.To, nil }
		m := magnetest.Start(t, magne.Func[old, string]{Name: "strict"}.Do(to), magne.Func[old, string]{Name: "lenient", IgnoreUnknownFields: true}.Do(to))
		if got, err := (magne.Func[newer, string]{Name: "lenient"}).Call(t.Context(), m, newer{"ada", "en"}); got != "ada" || err != nil {
			t.Errorf("named arguments: got %q, %v", got, err)
		}
		if got, err := (magne.Func[[]string, string]{Name: "lenient"}).Call(t.Context(), m, []string{"ada", "en"}); got != "ada" || err != nil {
			t.Errorf("positional arguments: got %q, %v", got, err)
		}
		_, wrongType := magne.Func[[]int, string]{Name: "lenient"}.Call(t.Context(), m, []int{1, 2})
		_, unknown := magne.Func[newer, string]{Name: "strict"}.Call(t.Context(), m, newer{"ada", "en"})
		for _, err := range []error{wrongType, unknown} {
			if failed, ok := errors.AsType[*publisher.TaskError](err); !ok || failed.Reason != "discarded" {
				t.Errorf("got %v, want a dead letter", err)
			}
		}
	})
}

func TestAnEmptyMapIsAnArgument(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		size := magne.Func[map[string]int, int]{Name: "size"}
		empty := magne.Func[int, map[string]int]{Name: "empty"}
		m := magnetest.Start(t,
			size.Do(func(_ context.Context, a map[string]int) (int, error) {
				a["added"] = 1
				return len(a), nil
			}),
			empty.Do(func(context.Context, int) (map[string]int, error) { return map[string]int{}, nil }))
		for _, c := range []magne.Chain[int]{size.With(nil), size.With(map[string]int{}), magne.Pipe(empty.With(0), size)} {
			if got, err := c.Call(t.Context(), m); got != 1 || err != nil {
				t.Errorf("got %d, %v, want 1", got, err)
			}
		}
	})
}

func TestAJobsRetryPolicyAndRateLimitApplyToItButNotToItsFailureHook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		job := magne.Job[int]{Name: "call", Retry: &task.RetryPolicy{MaxAttempts: 3}, RateLimit: "1/m"}
		failed := make(chan task.Failure, 1)
		m := magnetest.Start(t,
			job.Do(func(context.Context, int) error { return errors.New("no") }),
			job.OnFailure(func(_ context.Context, _ int, f task.Failure) error {
				failed <- f
				return nil
			}))
		began := time.Now()
		if _, err := job.Send(t.Context(), m, 1); err != nil {
			t.Fatal(err)
		}
		f := <-failed
		if took := time.Since(began).Round(time.Minute); f.Attempt != 3 || took != 2*time.Minute {
			t.Errorf("got %d attempts in %v, want 3 in 2m", f.Attempt, took)
		}
	})
}

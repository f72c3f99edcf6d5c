package jobstore

import (
	"testing"
	"time"
)

func TestOnlyJobsThatFirstFailedAfterTheLastSuccessCount(t *testing.T) {
	success := time.Now()
	// retried has one failure in each minute, beginning at the given minute after the success.
	retried := func(minute, firstAttempt, n int) Record {
		r := Record{State: Waiting, Updated: success.Add(time.Hour)}
		for i := range n {
			r.Failures = append(r.Failures, FailedAttempt{Attempt: firstAttempt + i, Started: success.Add(time.Duration(minute+i) * time.Minute)})
		}
		return r
	}
	failed := func(reason string) Record {
		return Record{State: Failed, Updated: success.Add(time.Hour), Error: &Failure{Reason: reason}}
	}
	succeeded := []time.Time{success}
	for name, c := range map[string]struct {
		record    Record
		successes []time.Time
		want      int
	}{
		"a new job":                          {retried(1, 1, maxFailures), succeeded, 1},
		"a bad job of a batch":               {retried(-1, 1, 5), succeeded, 0},
		"its first failures are gone":        {retried(1, 5, maxFailures), succeeded, 0},
		"the task has never succeeded":       {retried(-1, 5, maxFailures), nil, 1},
		"a success may have expired":         {retried(-61, 1, 5), nil, 0},
		"a new job with eleven failures":     {retried(1, 1, maxFailures+1), succeeded, 1},
		"it has failed for longer than Keep": {retried(-60, 1, maxFailures+1), nil, 1},
		"it failed without an attempt":       {failed("decode"), succeeded, 1},
		"an expected error":                  {failed("expected"), succeeded, 0},
		"an earlier step has failed":         {failed("dependency_failed"), succeeded, 0},
	} {
		f := newFailureSeries(c.successes, success.Add(-time.Hour))
		f.add(&c.record)
		if f.jobs != c.want {
			t.Errorf("%s: got %d failed jobs, want %d", name, f.jobs, c.want)
		}
	}
}

func TestATaskThatFailsSometimesNeedsALongerSeries(t *testing.T) {
	at := func(second int) time.Time { return time.Unix(int64(1000+second), 0) }
	var successes []time.Time
	for i := range failureSample {
		successes = append(successes, at(100*i))
	}
	for name, c := range map[string]struct{ first, step, want int }{
		"old failures":          {-100, 1, 3},
		"one outage":            {1, 1, 5},
		"every third job fails": {1, 200, 17},
	} {
		f := newFailureSeries(successes, time.Time{})
		for i := range 10 {
			f.add(&Record{State: Failed, Updated: at(c.first + i*c.step)})
		}
		if got := f.needed(); got != c.want || f.jobs != 0 {
			t.Errorf("%s: got %d of %d jobs, want 0 of %d", name, f.jobs, got, c.want)
		}
	}
}

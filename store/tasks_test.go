package store

import (
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/durable"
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
	for name, c := range map[string]struct {
		record  Record
		success time.Time
		want    int
	}{
		"a new job":                    {retried(1, 1, maxFailures), success, 1},
		"a bad job of a batch":         {retried(-1, 1, 5), success, 0},
		"its first failures are gone":  {retried(1, 5, maxFailures), success, 0},
		"the task has never succeeded": {retried(1, 5, maxFailures), time.Time{}, 1},
		"it failed without an attempt": {Record{State: Failed, Updated: success.Add(time.Hour)}, success, 1},
	} {
		summary := durable.TaskSummary{LastSuccess: c.success}
		addFailedJob(&summary, &c.record)
		if summary.FailedJobs != c.want {
			t.Errorf("%s: got %d failed jobs, want %d", name, summary.FailedJobs, c.want)
		}
	}
}

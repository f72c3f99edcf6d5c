package jobrecord

import "time"

// TaskSummary is what the records say about one task.
type TaskSummary struct {
	Retrying    int64
	StepRetries int64 // durable jobs that wait for the retry of a step
	Capped      bool  // the task has too many waiting records to read, so those numbers may be too low
	LastSuccess time.Time
	LastWait    time.Time // when a job last began a wait; after a failure, only jobs with more waits than the failed one count
	// The durations of the newest successes, and of the oldest ones of the period. No job is in both.
	Recent, Earlier []time.Duration

	LastFailure time.Time // of the jobs that have failed in the period, or wait after a failure
	LastError   string
	// The rest comes from a sample of the jobs.
	FailedJobs   int       // jobs that are known to have first failed after LastHealthy
	FailedNeeded int       // so many of them are too many for chance, given how often the task usually fails
	FirstFailure time.Time // the earliest known failure after LastHealthy, without jobs that had failed before it
}

// LastHealthy returns the time of the last success. A wait counts as one, because a healthy durable job may take
// days to finish.
func (t TaskSummary) LastHealthy() time.Time {
	if t.LastWait.After(t.LastSuccess) {
		return t.LastWait
	}
	return t.LastSuccess
}

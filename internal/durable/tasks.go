package durable

import "time"

// TaskSummary is what the records say about one task.
type TaskSummary struct {
	Retrying    int64
	Capped      bool // the task has too many waiting records to read, so Retrying may be too low
	LastSuccess time.Time
	// The durations of the newest successes, and of the oldest ones of the period. No job is in both.
	Recent, Earlier []time.Duration

	LastFailure time.Time // of the jobs that have failed in the period, or wait after a failure
	LastError   string
	// The rest comes from a sample of the jobs.
	FailedJobs   int       // jobs that are known to have first failed after LastSuccess
	FailedNeeded int       // so many of them are too many for chance, given how often the task usually fails
	FirstFailure time.Time // the earliest known failure after LastSuccess, without jobs that had failed before it
}

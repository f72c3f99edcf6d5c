package durable

import (
	"errors"
	"time"
)

// LongestBackoff is the upper limit of Initial and Max in the task.RetryPolicy of a task or a step.
const LongestBackoff = 366 * 24 * time.Hour

// ErrBackoffRange is the error for a backoff that is negative or above LongestBackoff.
var ErrBackoffRange = errors.New("initial and max must be from 0 to 366 days")

// retriesInRun is how often a step is retried without ending its run. A step that keeps failing must not keep its worker.
const retriesInRun = 5

// Backoff describes the wait before a retry of a step.
type Backoff struct {
	Delay       time.Duration
	Earlier     int // the step's retries so far
	MaxAttempts int
	UnsentJobs  bool // the run has child jobs or members that its suspension would send
	RateLimited bool // other jobs may extend the hold, and only a new run waits for its end
}

// KeepsRun reports whether the step waits inside its run.
func (b Backoff) KeepsRun(hold time.Duration) bool {
	retries := retriesInRun
	if b.UnsentJobs { // the step may need their work, so it keeps an attempt for afterwards
		retries = min(1, b.MaxAttempts-2)
	}
	return b.Delay <= hold && b.Earlier < retries && !b.RateLimited
}

package durable

import (
	"errors"
	"time"
)

// LongestBackoff is the upper limit of Initial and Max in the task.RetryPolicy of a task or a step.
const LongestBackoff = 366 * 24 * time.Hour

// ErrBackoffRange is the error for a backoff that is negative or above LongestBackoff.
var ErrBackoffRange = errors.New("initial and max must be from 0 to 366 days")

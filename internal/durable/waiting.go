package durable

import "time"

// Waiting counts the records of one queue that wait for something other than a step.
type Waiting struct {
	Retries      int64
	NextRetry    time.Time
	Replacements int64
}

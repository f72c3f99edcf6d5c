package durable

import "time"

// Waiting counts the records of one queue that wait for something other than a step.
type Waiting struct {
	Retries      int64
	NextRetry    time.Time
	Replacements int64
}

// CountCursor says which records the next count of waiting jobs can skip. The zero value skips none.
type CountCursor struct {
	Began  time.Time // when a count last read all records
	Oldest int64     // no record that was updated before this time counts, in Unix milliseconds
	Seen   int64     // all changes until this time have been seen
}

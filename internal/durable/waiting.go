package durable

import "time"

// Waiting counts the records of one queue that wait for something other than a step.
type Waiting struct {
	Retries      int64
	NextRetry    time.Time
	Replacements int64
}

// WaitingRecords counts the records of a queue that are in the state waiting.
type WaitingRecords struct {
	All     int64
	Queued  int64 // those whose jobs wait only for a worker
	Delayed int64 // those of delayed jobs, of retries that are not due, and of jobs that wait for a limit
}

// CountCursor says which records the next count of waiting jobs can skip. The zero value skips none.
type CountCursor struct {
	Began  time.Time // when a count last read all records
	Oldest int64     // no record that was updated before this time counts, in Unix milliseconds
	Seen   int64     // all changes until this time have been seen
}

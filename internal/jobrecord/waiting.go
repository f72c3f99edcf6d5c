package jobrecord

import "time"

// Waiting counts the records of one queue that wait for something other than a step.
type Waiting struct {
	Retries      int64
	NextRetry    time.Time
	Replacements int64
}

// Listed is what a list for the web UI says about a record besides the record itself.
type Listed struct {
	Kind     WaitingKind // empty unless the job is waiting
	Wait     string      // for a suspended job: sleep, signal or gather. The retry of a step counts as a sleep
	Revision int64       // the latest one of its id, which grows with each replacement
}

// WaitingKind says why a job whose record is in the state waiting does not run.
type WaitingKind string

// A record has the first kind that fits.
const (
	WaitingThrottled WaitingKind = "throttled" // in the backlog of a limit
	WaitingSuspended WaitingKind = "suspended" // a durable job that sleeps or waits
	WaitingRetrying  WaitingKind = "retrying"  // has an error that is no snooze, and is due later
	WaitingScheduled WaitingKind = "scheduled" // is due later
	WaitingSignalled WaitingKind = "signalled" // only a signal has arrived, so the job may not exist
	WaitingQueued    WaitingKind = "queued"
)

// WaitingRecords counts the records of a queue that are in the state waiting.
type WaitingRecords map[WaitingKind]int64

// CountCursor says which records the next count of waiting jobs can skip. The zero value skips none.
type CountCursor struct {
	Began  time.Time // when a count last read all records
	Oldest int64     // no record that was updated before this time counts, in Unix milliseconds
	Seen   int64     // all changes until this time have been seen
}

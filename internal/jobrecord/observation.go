package jobrecord

import (
	"encoding/json"
	"time"
)

// Observation is what an instance has seen of a job whose record has no effect on it, as with Celery and
// Dramatiq. Its times are by the instance's clock.
type Observation struct {
	ID, Queue, Task, Args, Node string

	State   string        // a jobstore.State
	Attempt int           // the latest attempt, counted from 1; 0 before the first
	Started time.Time     // when that attempt started; zero if this observation is not about a run
	At      time.Time     // when the job reached the state
	After   time.Duration // for a waiting job: the time from At until it is due

	Result                           json.RawMessage
	Kind, Message, Reason, Traceback string // of the error; Kind is empty if there is none
	Failed                           bool   // the attempt belongs in the history of failed attempts

	// OnlyIfWaiting changes the state and the error of a waiting record, and leaves any other id alone.
	OnlyIfWaiting bool
}

// ReasonExpected is the reason of a job whose task has declared its error as expected.
const ReasonExpected = "expected"

// ReasonDependency is the reason of a Celery job that was never sent, because a job before it has failed.
const ReasonDependency = "dependency_failed"

// Cancellation is a request to cancel a job.
type Cancellation struct {
	ID      string
	At      time.Time // by the database's clock
	Pending bool      // the job has not ended yet
}

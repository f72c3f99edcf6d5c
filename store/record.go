package store

import (
	"encoding/json"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// The structs of this package repeat those of jobstore, because go doc does not show the fields of an alias.
// TestTypesMatchThoseOfJobstore compares them.

// State is the state of a job, as a string. Its method Final reports whether a job in that state has ended.
type State = jobstore.State

// The states of a job.
const (
	Unknown   = jobstore.Unknown   // there is no record: the job is still queued, was never sent, or ended long ago
	Running   = jobstore.Running   // a worker has claimed the job
	Waiting   = jobstore.Waiting   // the job waits for its next attempt or step, sleeps, or waits for a signal or other jobs
	Done      = jobstore.Done      // the task has succeeded
	Failed    = jobstore.Failed    // the job is a dead letter
	Cancelled = jobstore.Cancelled // the job was cancelled
	Expired   = jobstore.Expired   // the job did not start in time
	Dropped   = jobstore.Dropped   // another job with the same unique key has done the work
)

// Record is what the store knows about a job in one queue. For a chain, it describes the current step.
type Record struct {
	ID    string `json:"id"`
	State State  `json:"state"`
	Step  string `json:"step,omitempty"` // the id of the chain's current step, if that is not the first

	Task    string `json:"task,omitempty"`
	Queue   string `json:"queue,omitempty"`
	Attempt int    `json:"attempt,omitempty"` // the latest attempt, counted from 1
	Node    string `json:"node,omitempty"`    // the host name of the instance that ran it

	Progress *Progress       `json:"progress,omitempty"`
	Result   json.RawMessage `json:"result,omitempty"`
	// Error says why the job or its last attempt failed. In the state Done, it says why there is no
	// result.
	Error *Failure `json:"error,omitempty"`
	// Failures holds the first attempt that has failed and the latest 10, oldest first. Lists leave it out.
	Failures []FailedAttempt `json:"failures,omitempty"`

	Started         time.Time `json:"started,omitzero"` // when the latest attempt started
	Updated         time.Time `json:"updated,omitzero"` // when the state last changed
	Due             time.Time `json:"due,omitzero"`     // in the state Waiting: when the job continues at the latest
	CancelRequested bool      `json:"cancel_requested,omitempty"`

	// ReplacementWaits means that a job which was sent to replace this one starts when this one has ended.
	ReplacementWaits bool `json:"replacement_waits,omitempty"`

	// WaitsFor says what a Waiting job waits for. Lists leave it out.
	WaitsFor []StepKey `json:"waits_for,omitempty"`
}

// Progress is what a task has last reported about its progress.
type Progress struct {
	Percent float64 `json:"percent"`
	Message string  `json:"message,omitempty"`
}

// Failure explains why a job has no result.
type Failure struct {
	Kind    string `json:"kind"` // the error's kind, as used in retry_on
	Message string `json:"message"`
	Reason  string `json:"reason,omitempty"` // the dead-letter reason
}

// FailedAttempt is one attempt of a job that has failed.
type FailedAttempt struct {
	Attempt int       `json:"attempt"`           // counted from 1, and again from 1 after a replay
	Started time.Time `json:"started"`           // for instance_lost, the time of the claim: the task may not have started
	Seconds float64   `json:"seconds,omitempty"` // how long it ran; 0 if that is unknown
	Node    string    `json:"node,omitempty"`    // the host name of the instance that ran it
	Kind    string    `json:"kind"`              // the error's kind, or instance_lost
	Message string    `json:"message"`

	// Traceback is kept for the latest attempt that has one, for each panic in Go, and for each attempt of a
	// Celery or Dramatiq job.
	Traceback string `json:"traceback,omitempty"`
}

// StepKey identifies a step within its job.
type StepKey struct {
	Name string `json:"name"`
	Kind string `json:"kind"` // sleep, signal, gather, limit, hold, or retry for a step that is tried again
}

// SuspendedJobs counts the jobs of one queue that sleep or wait, by the first step that they wait for.
type SuspendedJobs struct {
	Sleep, Signal, Gather int64
	// Oldest is when the job that has been due for the longest became due, and Overdue how long ago that
	// was. They are zero if no job is due.
	Oldest  time.Time
	Overdue time.Duration
}

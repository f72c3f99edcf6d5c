package jobstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"
)

// State is the state of a job.
type State string

// The states of a job.
const (
	Unknown   State = "unknown"   // there is no record: the job is still queued, was never sent, or ended long ago
	Running   State = "running"   // a worker has claimed the job
	Waiting   State = "waiting"   // the job waits for its next attempt or step, sleeps, or waits for a signal or other jobs
	Done      State = "done"      // the task has succeeded
	Failed    State = "failed"    // the job is a dead letter
	Cancelled State = "cancelled" // the job was cancelled
	Expired   State = "expired"   // the job did not start in time
	Dropped   State = "dropped"   // another job with the same unique key has done the work
)

// States returns the states that a record can have.
func States() []State { return []State{Running, Waiting, Done, Failed, Cancelled, Expired, Dropped} }

// Final reports whether a job in this state has ended.
func (s State) Final() bool { return s != Unknown && s != Running && s != Waiting }

// Record is what the store knows about a job in one queue. For a chain, it describes the current step.
type Record struct {
	ID    string `json:"id"`
	State State  `json:"state"`
	Step  string `json:"step,omitempty"` // the id of the chain's current step, if that is not the first

	Task    string `json:"task,omitempty"`
	Queue   string `json:"queue,omitempty"`
	Attempt int    `json:"attempt,omitempty"` // the latest attempt, counted from 1
	Node    string `json:"node,omitempty"`    // the host name of the instance that ran it
	Args    string `json:"args,omitempty"`    // the arguments as JSON text, cut off after 4 KiB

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

	// Now is the time by the database's clock. Only the reply to a TaskStatus that asks for it has it.
	Now time.Time `json:"now,omitzero"`
	// KeepSeconds is how long the record of any job is kept after its end. Like Now, it must be asked for.
	KeepSeconds float64 `json:"keep,omitempty"`

	Steps []Step `json:"steps,omitempty"` // the job's durable steps, oldest first; only Store.Get and Store.Signal set it

	// WaitsFor says what a Waiting job waits for. The kinds are sleep, signal, gather, limit, hold, and retry for a step
	// that is tried again. Lists and Store.Wait leave it out.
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

// afterReplay returns what is still true of a dead letter's failure when its job runs again.
func (f *Failure) afterReplay() *Failure {
	if f.Reason == string(Cancelled) {
		return nil
	}
	return &Failure{Kind: f.Kind, Message: f.Message}
}

// MaxID is the greatest length of a job's id in bytes, as in AMQP.
const MaxID = 255

// ErrInvalid is wrapped by the error for an id or a filter that the store does not accept.
var ErrInvalid = errors.New("invalid request")

// CheckID returns an error that wraps ErrInvalid if no record can have this id.
func CheckID(id string) error {
	switch {
	case id == "":
		return fmt.Errorf("%w: the job id is empty", ErrInvalid)
	case len(id) > MaxID:
		return fmt.Errorf("%w: the job id %.40q... has %d bytes, and the limit is %d", ErrInvalid, id, len(id), MaxID)
	case clean(id, MaxID) != id:
		return fmt.Errorf("%w: the job id %.40q contains a NUL character or is not UTF-8", ErrInvalid, id)
	case strings.HasSuffix(id, copyMark):
		return fmt.Errorf("%w: the job id %.40q ends with U+FDD0, which is reserved", ErrInvalid, id)
	}
	return nil
}

// clean shortens text to about limit bytes and replaces what PostgreSQL cannot store. One such
// character would fail the whole batch.
func clean(text string, limit int) string {
	if len(text) > limit {
		for limit > 0 && !utf8.RuneStart(text[limit]) {
			limit--
		}
		text = text[:limit] + "…"
	}
	if !utf8.ValidString(text) { // much faster than ToValidUTF8
		text = strings.ToValidUTF8(text, "\uFFFD")
	}
	return strings.ReplaceAll(text, "\x00", "\uFFFD")
}

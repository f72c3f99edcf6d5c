package jobrecord

import "time"

// Origin says how the message of a job was sent, and what has happened to it since.
type Origin struct {
	Revision  int64 `json:"revision,omitempty"`  // 0 unless the job replaces the earlier ones with its id
	Timestamp int64 `json:"timestamp,omitempty"` // when it was sent, in Unix milliseconds but rounded down to seconds

	ReplayOffset int64 `json:"replay_offset,omitempty"` // the milliseconds that convert Message.Replayed to the database's clock

	// A message with UnlessPending does not replace a job whose revision is at least Shares; see internal/jobstore/pending.go.
	UnlessPending bool  `json:"unless_pending,omitempty"`
	Shares        int64 `json:"shares,omitempty"`

	Direct     bool `json:"direct,omitempty"`      // it has been neither delayed, republished nor redelivered
	Retry      bool `json:"retry,omitempty"`       // a pool has published it after a run
	Resumed    bool `json:"resumed,omitempty"`     // the job has been suspended
	Repeats    bool `json:"repeats,omitempty"`     // it has been deferred because another message of its job was in progress
	Resent     bool `json:"resent,omitempty"`      // it is a member that its parent has sent again
	WasDead    bool `json:"was_dead,omitempty"`    // it has been a dead letter
	WasReused  bool `json:"was_reused,omitempty"`  // it first became a dead letter with the reason id_reused
	BulkReplay bool `json:"bulk_replay,omitempty"` // its last replay did not select it by its id

	OutOfTurn bool `json:"-"` // it has not passed its limits, so it may end but not run
}

// Message describes a message to the job store. Commands send it as JSON.
type Message struct {
	ID        string    `json:"id"`
	Queue     string    `json:"queue"`
	Task      string    `json:"task,omitempty"`
	Digest    int64     `json:"digest,omitempty,string"` // 0 if the body cannot be decoded
	Attempt   int       `json:"attempt,omitempty"`
	Replayed  time.Time `json:"replayed,omitzero"`
	Due       time.Time `json:"due,omitzero"`        // set for a message in the delay queues
	Reference string    `json:"reference,omitempty"` // to the record that the job has had
	Reason    string    `json:"reason,omitempty"`    // why a pool has made it a dead letter
	Parent    string    `json:"parent,omitempty"`    // the job that has sent it
	MemberOf  string    `json:"member_of,omitempty"`
	Member    string    `json:"member,omitempty"`
	Origin

	NeedsRecord bool `json:"-"` // its deletion creates a record if there is none
}

// The reasons why a message will not run.
const (
	StateCancelled = "cancelled"
	StateReplaced  = "replaced"
	StateReused    = "id_reused"
	StateDuplicate = "duplicate"
)

// Details are what the runtime needs to know about a message besides its jobstore.Decision.
type Details struct {
	Revision   int64 // the revision that it counts as
	Superseded bool  // its id has a later one

	// These are for a message that has to wait.
	Shares    bool          // it is a duplicate that was sent with unless_pending
	KeyHeld   bool          // another job has its unique key
	Running   bool          // an attempt of the same job has a valid lease
	Repeats   bool          // see Origin
	Attempt   int           // the attempt as which it comes back, or 0 for its own
	Continues *int64        // the revision with which it comes back, or nil for its own
	NotBefore time.Duration // how long the job that it waits for is not due
}

// Replacement describes a job that has been published to replace the earlier ones with its id.
type Replacement struct {
	ID, Task string
	Revision int64
	Delay    time.Duration // until it is due
	ReplacementOptions
}

// ReplacementOptions are the keyword arguments of the request that completes a replacement.
type ReplacementOptions struct {
	Args   string `json:"args,omitempty"`
	Shares *int64 `json:"shares,omitempty"` // from the Reservation
}

// Replaced is the jobstore.Decision for a job that a later one with its id has replaced.
const Replaced = 100

// NotEnded is the jobstore.Decision for a message with Origin.OutOfTurn that has to keep waiting.
const NotEnded = 101

// Headers that a running task gets if a job was sent to replace earlier ones.
const (
	HeaderRevision       = "magne-revision"        // the revision of the task's own job
	HeaderFailedRevision = "magne-failed-revision" // in a failure hook, that of the job that has failed
)

// WithRevision appends the revision in a task's headers, if there is one, to the text from which the ids of
// its child jobs are derived. Otherwise they would be skipped as duplicates of the replaced job's children.
func WithRevision(text string, headers map[string]string) string {
	if revision := headers[HeaderRevision]; revision != "" {
		return text + "@" + revision
	}
	return text
}

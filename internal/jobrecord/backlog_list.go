package jobrecord

import "time"

// BacklogBatch is the largest number of jobs, ids or keys in a command's request about backlogs, and in its reply.
const BacklogBatch = 500

// BacklogQuery asks for the next jobs that wait in the store, oldest first. An empty list matches every job.
type BacklogQuery struct {
	IDs    []string      `json:"ids,omitempty"`
	Queues []string      `json:"queues,omitempty"`
	Tasks  []string      `json:"tasks,omitempty"`
	After  BacklogCursor `json:"after,omitzero"`
	Omit   Omission      `json:"omit,omitempty"`
}

// Omission says which part of each message a listing leaves out.
type Omission string

// With either value, each job of the listing has ListedJob.Described.
const (
	OmitBody    Omission = "body"
	OmitMessage Omission = "message"
)

// BacklogCursor is a position in a listing. The zero value is its beginning.
type BacklogCursor struct {
	Due int64  `json:"due"`
	Key string `json:"key"`
	End int64  `json:"end"` // the Due of the newest job at the beginning, so that a listing ends although jobs arrive
}

// ArrivalOffset is subtracted from the time of a job's arrival, in Unix microseconds, to give its negative due time.
const ArrivalOffset = 1 << 52

// ArrivedBy returns the beginning of a listing that leaves out the jobs which have reached a pool after t.
func ArrivedBy(t time.Time) BacklogCursor {
	return BacklogCursor{Due: -ArrivalOffset, Key: " ", End: t.UnixMicro() - ArrivalOffset} // a cursor without a key gets another End
}

// EndMillis returns the time that was passed to ArrivedBy, in Unix milliseconds. Without one, it is later than any time.
func (c BacklogCursor) EndMillis() int64 {
	return (c.End + ArrivalOffset) / 1000
}

// Includes reports whether a job that has arrived at t belongs to the listing.
func (c BacklogCursor) Includes(t time.Time) bool {
	return c.End == 0 || t.UnixMicro()-ArrivalOffset <= c.End
}

// BacklogListing is the result of a BacklogQuery. It can be empty although more jobs follow.
type BacklogListing struct {
	Jobs []ListedJob    `json:"jobs"`
	Next *BacklogCursor `json:"next,omitempty"` // nil at the end
}

// ListedJob is a job that waits in the store.
type ListedJob struct {
	Key     string `json:"key"`
	Queue   string `json:"queue"`
	Limit   string `json:"limit"`
	Expired bool   `json:"expired,omitempty"`
	Encoded []byte `json:"message"` // see dlq.Encode
	// OmittedBytes is the size of the body if that is missing from Encoded.
	OmittedBytes int `json:"omitted_bytes,omitempty"`
	// Described is set if the body is missing, because a command needs the body to compute it.
	Described *Message `json:"described,omitempty"`
	// Due is set for a job that waits in an instance instead, or for the retry of a step.
	Due time.Time `json:"due,omitzero"`
	// Attempt and Error are set for the retry of a step.
	Attempt int    `json:"attempt,omitempty"`
	Error   string `json:"error,omitempty"`
}

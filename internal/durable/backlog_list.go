package durable

import "time"

// BacklogBatch is the largest number of jobs, ids or keys in a command's request about backlogs, and in its reply.
const BacklogBatch = 500

// BacklogQuery asks for the next jobs that wait in the store, oldest first. An empty list matches every job.
type BacklogQuery struct {
	IDs    []string      `json:"ids,omitempty"`
	Queues []string      `json:"queues,omitempty"`
	Tasks  []string      `json:"tasks,omitempty"`
	After  BacklogCursor `json:"after,omitzero"`
}

// BacklogCursor is a position in a listing. The zero value is its beginning.
type BacklogCursor struct {
	Due int64  `json:"due"`
	Key string `json:"key"`
	End int64  `json:"end"` // the Due of the newest job at the beginning, so that a listing ends although jobs arrive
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
	// OmittedBytes is the size of the body if that is too large for a reply, and so is missing from Encoded.
	OmittedBytes int `json:"omitted_bytes,omitempty"`
	// Due is set for a job that waits in an instance instead.
	Due time.Time `json:"due,omitzero"`
}

package job

import (
	"time"
)

// The tasks of jobstore.Queue that are about many jobs.
const (
	TaskList   = "magne.list"   // its keyword arguments are a Filter, and its result is a jobstore.Page
	TaskCounts = "magne.counts" // its argument is a queue, and its result is a jobstore.Counts
)

// Filter is jobstore.Filter with the names that its fields have in a request.
type Filter struct {
	State    string    `json:"state,omitempty"`
	Queue    string    `json:"queue,omitempty"`
	Task     string    `json:"task,omitempty"`
	IDPrefix string    `json:"id_prefix,omitempty"`
	Since    time.Time `json:"since,omitzero"`
	Grep     string    `json:"grep,omitempty"`
	Limit    int       `json:"limit,omitempty"`
	After    string    `json:"after,omitempty"`
}

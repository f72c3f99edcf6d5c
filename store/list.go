package store

import (
	"time"

	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// Filter selects records. A record must match all fields that are set.
type Filter struct {
	State       State
	Queue, Task string
	IDPrefix    string
	Since       time.Time // the earliest time of the last change
	// Grep is text that the arguments, the result or the error must contain, ignoring the case of
	// ASCII letters. No index helps with it, so narrow a large store down with the other fields.
	Grep string

	Limit int    // the size of a page; 50 by default, at most MaxLimit
	After string // Page.Next of the previous page
}

// MaxLimit is the largest page of a list.
const MaxLimit = jobstore.MaxLimit

// Page is a part of a list.
type Page struct {
	Jobs []Record `json:"jobs"`
	Next string   `json:"next,omitempty"` // Filter.After for the next page; empty on the last one
}

// MaxCount is where the store stops counting the records of one state.
const MaxCount = jobstore.MaxCount

// Counts are the numbers of jobs of one queue. Those from records stop at MaxCount.
type Counts struct {
	Queued  int `json:"queued"` // ready on the broker, or prefetched by the instance that has answered
	Running int `json:"running"`
	Waiting int `json:"waiting"` // includes the jobs in Queued that have a record
	Failed  int `json:"failed"`
}

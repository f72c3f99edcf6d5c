package task

import (
	"encoding/json"
	"time"

	"github.com/magne-actors/magne-actors/internal/durable"
)

// Policy is what a task declares about its own jobs; see [Mux.SetPolicy]. A zero field declares
// nothing. A setting for the task in the pool's configuration takes precedence.
type Policy struct {
	Retry *RetryPolicy `json:"retry,omitempty"`

	// Durable gives the task's steps the rules of docs/steps.md. It needs a pool that keeps records.
	Durable bool `json:"durable,omitempty"`

	// Unique selects the unique key of the task's jobs, such as "kwarg:user". It needs a pool that
	// keeps records; see docs/store.md.
	Unique string `json:"unique,omitempty"`

	// These limits apply to all instances together; see docs/throttles.md. With MaxRunning 1 and job records, the
	// jobs also run in order, but only if a single instance runs them.
	RateLimit  string `json:"rate_limit,omitempty"`  // how many jobs may start, such as "10/s" or "1000/d"
	Burst      int    `json:"burst,omitempty"`       // how many may start without a pause
	MaxRunning int    `json:"max_running,omitempty"` // how many may run at the same time
	Per        string `json:"per,omitempty"`         // a key such as "kwarg:tenant": each of its values gets the whole limit
}

// RetryPolicy says how often and when a failed job runs again; see docs/retries.md. Its zero fields
// are taken from the pool's policy.
type RetryPolicy struct {
	MaxAttempts int `json:"max_attempts,omitempty"` // the total number of attempts, including the first

	// The first retry waits for Initial. Each further one waits Factor times as long, up to Max.
	// Jitter is the fraction by which each wait varies at random.
	Initial time.Duration `json:"-"`
	Max     time.Duration `json:"-"`
	Factor  float64       `json:"factor,omitempty"`
	Jitter  *float64      `json:"jitter,omitempty"`

	// RetryOn lists the only kinds of error that are retried, and DiscardOn kinds that are never
	// retried. See [ErrorKind].
	RetryOn   []string `json:"retry_on,omitzero"`
	DiscardOn []string `json:"discard_on,omitzero"`

	MaxSnoozes int `json:"max_snoozes,omitempty"` // how often [Retry] may defer a job
}

// retryPolicyJSON is a RetryPolicy as workers in any language write it: with the keys of magne.yaml,
// and times in seconds.
type retryPolicyJSON struct {
	retryPolicyFields
	Initial float64 `json:"initial,omitempty"`
	Max     float64 `json:"max,omitempty"`
}

type retryPolicyFields RetryPolicy

// MarshalJSON encodes r as specified in docs/reference/worker-protocol.md.
func (r RetryPolicy) MarshalJSON() ([]byte, error) {
	return json.Marshal(retryPolicyJSON{retryPolicyFields(r), r.Initial.Seconds(), r.Max.Seconds()})
}

// UnmarshalJSON reads what MarshalJSON writes.
func (r *RetryPolicy) UnmarshalJSON(text []byte) error {
	var j retryPolicyJSON
	if err := json.Unmarshal(text, &j); err != nil {
		return err
	}
	if min(j.Initial, j.Max) < 0 || max(j.Initial, j.Max) > durable.LongestBackoff.Seconds() { // the conversion could overflow
		return durable.ErrBackoffRange
	}
	*r = RetryPolicy(j.retryPolicyFields)
	r.Initial = time.Duration(j.Initial*1e6) * time.Microsecond
	r.Max = time.Duration(j.Max*1e6) * time.Microsecond
	return nil
}

package jobstore

import (
	"slices"
	"time"
)

// This file keeps the history of a job's failed attempts. A claim has read the record, unless it has
// created it, so it knows the history. Its outcome writes the whole list, which is safe to repeat and
// needs no statement of its own.

// maxFailures is how many of the latest failed attempts a record keeps. It keeps the first one too, which tells
// whether the job began to fail after its task's last success.
const maxFailures = 10

// kindPanic is task.KindPanic.
const kindPanic = "panic"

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

// history is what a Claim knows about the failed attempts of its job.
type history struct {
	earlier []FailedAttempt
	changed bool           // earlier differs from the record that the claim has read
	own     *FailedAttempt // the attempt of the claim, if it has failed
}

// historyFor returns the history with which a job takes over the record.
func (r *row) historyFor(j *Job) *history {
	switch {
	case r.isOtherJob(j) && !r.isCorrectedBy(j):
		return &history{earlier: []FailedAttempt{}, changed: true}
	case r.State == Running:
		return &history{changed: true, earlier: appendFailure(r.Failures, FailedAttempt{
			Attempt: r.Attempt, Started: r.Started, Node: r.Node, Kind: "instance_lost",
			Message: "the task may not have started; it has no outcome because its instance crashed, was killed or lost the job store",
		})}
	}
	return &history{earlier: r.Failures}
}

func appendFailure(all []FailedAttempt, f FailedAttempt) []FailedAttempt {
	all = append(slices.Clone(all), f)
	if len(all) <= maxFailures {
		return all
	}
	return slices.Delete(all, 1, len(all)-maxFailures)
}

// column returns the new value of the column failures, or "" if that does not change.
func (h *history) column() string {
	switch {
	case h == nil:
		return ""
	case h.own != nil:
		return encode(appendFailure(h.earlier, *h.own))
	case h.changed:
		return encode(h.earlier)
	}
	return ""
}

// NoteFailure notes that the attempt of a claim has just failed. The next [Store.Finish] of the claim,
// on the same goroutine, adds it to the job's history. It does not block.
func (*Store) NoteFailure(c *Claim, f *Failure, started time.Time) {
	if c.history == nil {
		c.history = new(history)
	}
	c.history.own = &FailedAttempt{
		Attempt: c.job.Attempt, Started: started.UTC().Truncate(time.Millisecond), Node: clean(c.job.Node, MaxID),
		Seconds: float64(max(time.Since(started).Milliseconds(), 1)) / 1000, Kind: clean(f.Kind, MaxID), Message: clean(f.Message, maxMessage),
	}
}

// NoteTraceback adds a traceback to the failure that NoteFailure has just noted. It removes the earlier
// ones, except those of panics, so that the record stays small. It does not block.
func (*Store) NoteTraceback(c *Claim, traceback string) {
	c.history.own.Traceback = clean(traceback, maxTraceback)
	earlier := slices.Clone(c.history.earlier)
	for i := range earlier {
		if earlier[i].Kind != kindPanic {
			earlier[i].Traceback = ""
		}
	}
	c.history.earlier = earlier
}

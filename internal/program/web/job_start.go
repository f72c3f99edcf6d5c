package web

import (
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/selection"
)

// This file decides whether a job's view offers "Start now".

// delayedMessage returns the job's delayed message, if the search has found it.
func (v *jobView) delayedMessage() *delayedMatch {
	for _, m := range v.Search.Delayed {
		if m.State == "" && (!v.Recorded() || v.State == jobstore.Waiting && m.Queue == v.Queue && !v.ReplacementWaits) {
			return &m
		}
	}
	return nil
}

// start is the confirmation of "Start now".
type start struct {
	Due     time.Time
	Message *messages.DelayedJob // nil if the record says that the job is delayed
	Keys    string               // selects Message
}

// Startable returns nil unless the job waits for its time or for the retry of a step. A record is enough for that, so
// that opening the view need not read the delay queues.
func (v *jobView) Startable(now time.Time) *start {
	retriesStep := slices.ContainsFunc(v.WaitsFor, func(w jobstore.StepKey) bool { return w.Kind == durable.KindRetry })
	if v.State == jobstore.Waiting && v.Due.After(now) && (len(v.WaitsFor) == 0 || retriesStep) && !v.CancelRequested {
		return &start{Due: v.Due}
	}
	if m := v.delayedMessage(); m != nil && m.Kind != messages.KindDeferred {
		return &start{Due: m.Due, Message: &m.DelayedJob, Keys: selection.Encode(m.Key)}
	}
	return nil
}

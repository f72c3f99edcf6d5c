package web

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/store"
)

// This file has the action "Start now" of a job's view.

// waitsForItsTime reports whether a delayed message would run if it were due now.
func waitsForItsTime(j *messages.DelayedJob) bool {
	return j.State == "" && j.Kind != messages.KindDeferred
}

// delayedMessage returns the job's delayed message, if the search has found it.
func (v *jobView) delayedMessage() *delayedMatch {
	for _, m := range v.Search.Delayed {
		if m.State == "" && (!v.Recorded() || v.State == store.Waiting && m.Queue == v.Queue && !v.ReplacementWaits) {
			return &m
		}
	}
	return nil
}

// Startable describes the message that "Start now" would make due, or returns nil. A record is enough for that,
// so that opening the view need not read the delay queues.
func (v *jobView) Startable(now time.Time) *messages.DelayedJob {
	if v.State == store.Waiting && v.Due.After(now) && len(v.WaitsFor) == 0 && !v.CancelRequested {
		j := &messages.DelayedJob{Queue: v.Queue, Due: v.Due}
		if v.Error != nil {
			j.Kind = messages.KindRetry
		}
		return j
	}
	if m := v.delayedMessage(); m != nil && waitsForItsTime(&m.DelayedJob) {
		return &m.DelayedJob
	}
	return nil
}

// startJob makes one delayed job due, and searches again so that the job's view no longer shows it as delayed.
func (p *Page) startJob(w http.ResponseWriter, r *http.Request) (string, error) {
	shown := messages.DelayedJob{ID: r.PostFormValue("job"), Queue: r.PostFormValue("queue"), Kind: messages.DelayKind(r.PostFormValue("kind"))}
	if err := store.CheckID(shown.ID); err != nil {
		return "", err
	}
	if shown.Due.UnmarshalText([]byte(r.PostFormValue("due"))) != nil {
		return "", errors.New("the form has no valid due time: reload the page")
	}
	var found []messages.DelayedJob
	coverage, err := p.o.Messages.FindDelayed(p.scans, shown.ID, func(_ *broker.Delivery, j messages.DelayedJob) { found = append(found, j) })
	if err != nil {
		return "", err
	}
	n := 0
	if chosen := messagesToStart(found, &shown); len(chosen) > 0 {
		n, err = p.o.Messages.Reschedule(p.scans, chosen, p.o.Now())
		_, _ = p.searchQueues(w, r) // if it fails, the view shows the time of the earlier search
	}
	switch {
	case n > 0:
		return "The job is in its queue, and starts when a worker is free.", nil
	case err != nil:
		return "", err
	case coverage.Partial:
		return "", errors.New("the job was not found, but not all delayed jobs could be read: try again, or use `magne-actors delayed reschedule`")
	}
	return "", fmt.Errorf("nothing was changed: %s", cmp.Or(coverage.Warning,
		"the job is not in the delay queues. It may have started or been replaced, or wait for a limit or in an instance's memory. If it has only just failed, try again"))
}

// dueTolerance is how far the due time in a record may be from that of its message, which another clock has set.
const dueTolerance = 5 * time.Minute

// messagesToStart chooses among the delayed messages with one id. It takes the one whose time is closest to that
// of the job which the user has seen. Reschedule cannot tell it from a replaced message with the same time, so
// those are included. They do not run.
func messagesToStart(found []messages.DelayedJob, shown *messages.DelayedJob) []messages.DelayedJob {
	candidates := slices.DeleteFunc(slices.Clone(found), func(j messages.DelayedJob) bool {
		return !waitsForItsTime(&j) || shown.Queue != "" && j.Queue != shown.Queue || shown.Kind != "" && j.Kind != shown.Kind
	})
	if len(candidates) == 0 {
		return nil
	}
	closest := slices.MinFunc(candidates, func(a, b messages.DelayedJob) int {
		return cmp.Compare(a.Due.Sub(shown.Due).Abs(), b.Due.Sub(shown.Due).Abs())
	})
	if closest.Due.Sub(shown.Due).Abs() > dueTolerance { // the job has been replaced or rescheduled since it was shown
		return nil
	}
	chosen := []messages.DelayedJob{closest}
	for _, j := range found {
		if j.State != "" && j.Queue == closest.Queue && j.Due.Equal(closest.Due) {
			chosen = append(chosen, j)
		}
	}
	return chosen
}

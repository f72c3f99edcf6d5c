package web

import (
	"errors"
	"net/http"
	"time"

	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
)

// This file has the actions of the Delayed view.

// confirmedDelayed returns the delayed jobs that a form selects. They all have one queue, task and kind.
func confirmedDelayed(r *http.Request) (messages.Selection, error) {
	shown, err := confirmed(r)
	among := messages.DelayedFilter{
		Queues: r.PostForm["queue"], Tasks: r.PostForm["task"], IDs: r.PostForm["job"], Kind: messages.DelayKind(r.PostFormValue("kind")),
	}
	return messages.Selection{Shown: shown, Among: among}, err
}

// delayedOutcome is like outcomeOf, and names the kind of the jobs.
func delayedOutcome(verb string, n int, which messages.Selection) outcome {
	o := outcomeOf(verb, n, which.Shown, "job")
	o.all = counted(which.Among.Kind, o.selected)
	return o
}

func (p *Page) cancelDelayed(w http.ResponseWriter, r *http.Request) (string, error) {
	which, err := confirmedDelayed(r)
	if err != nil {
		return "", err
	}
	n, err := p.o.Messages.Cancel(p.scans, which)
	p.readDelayedAgain(w, r)
	return delayedOutcome("Deleted", n, which).report(err)
}

func (p *Page) reschedule(w http.ResponseWriter, r *http.Request) (string, error) {
	now := p.o.Now()
	due, err := time.ParseInLocation(localTime, r.PostFormValue("at"), now.Location())
	switch {
	case r.PostForm.Has("now"):
		due = now
	case err != nil:
		return "", errors.New("that is not a valid time: enter a day, an hour and a minute")
	case due.Before(now):
		return "", errors.New("that time is in the past: choose a later one, or “Start now”")
	case due.Sub(now) > delayqueue.MaxDelay:
		return "", errors.New("a job can wait for 366 days at most")
	}
	which, err := confirmedDelayed(r)
	if err != nil {
		return "", err
	}
	out, err := p.o.Messages.Reschedule(p.scans, which, due)
	p.readDelayedAgain(w, r)
	o := delayedOutcome("Rescheduled", *out.Rescheduled, which)
	o.notes = rescheduleNotes(&out)
	switch {
	case r.PostForm.Has("now") && out.Deferred+out.StillCancelled+out.Expired > 0:
		o.verb = "Requeued"
	case r.PostForm.Has("now"):
		o.verb = "Started"
	}
	return o.report(err)
}

// rescheduleNotes returns sentences about the jobs that do not simply start at their new time.
func rescheduleNotes(out *messages.DelayedChange) (notes []string) {
	for _, note := range out.Notes() {
		notes = append(notes, sentence(note))
	}
	if out.AlreadyDue > 0 {
		notes = append(notes, display.Number(out.AlreadyDue)+" had that time already.")
	}
	return notes
}

// readDelayedAgain replaces the snapshot after a change, because it may list jobs that are gone.
func (p *Page) readDelayedAgain(w http.ResponseWriter, r *http.Request) {
	if _, err := p.readDelayed(w, r); err != nil {
		p.delayed.Store(nil)
	}
}

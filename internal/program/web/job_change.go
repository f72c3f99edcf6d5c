package web

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
)

// This file has the actions of a job's view. A job with a record is selected by its id, as in the commands. For a job
// without one, the form selects the message that was shown.

var (
	errNoStore    = errors.New("this instance has no job store")
	errJobChanged = errors.New("nothing was done, because the job has changed since it was shown: close this confirmation, and look again")
)

// confirmedRecord returns the record of a form's job, or an error if it has changed since it was shown.
func (p *Page) confirmedRecord(r *http.Request) (jobstore.Record, error) {
	if p.o.Source.Jobs == nil {
		return jobstore.Record{}, errNoStore
	}
	record, err := p.o.Source.Jobs.Get(r.Context(), r.PostFormValue("job"))
	due := r.PostFormValue("due")
	if err == nil && (versionOf(&record) != r.PostFormValue("version") || due != "" && due != fmt.Sprint(record.Due.UnixMilli())) {
		err = errJobChanged
	}
	return record, err
}

// replayJob replays a job, or undoes its cancellation.
func (p *Page) replayJob(w http.ResponseWriter, r *http.Request) (string, error) {
	out, err := p.replayConfirmed(r)
	done := "The job is back in its queue. " + strings.Join(replayNotes(&out), " ")
	if out.Restored > 0 {
		done = "The cancellation is undone."
	}
	return p.reportOnJob(w, r, out.Replayed+out.Restored, strings.TrimSpace(done), err)
}

func (p *Page) replayConfirmed(r *http.Request) (messages.ReplayResult, error) {
	if r.PostFormValue("version") == "" {
		q, which, err := p.confirmedLetters(r)
		if err != nil {
			return messages.ReplayResult{}, err
		}
		return p.o.Messages.Replay(p.scans, q, which, true)
	}
	record, err := p.confirmedRecord(r)
	if err != nil {
		return messages.ReplayResult{}, err
	}
	return p.replayIDs(record.Queue, []string{record.ID})
}

func (p *Page) deleteJob(w http.ResponseWriter, r *http.Request) (string, error) {
	q, which, err := p.confirmedLetters(r)
	if err != nil {
		return "", err
	}
	n, err := p.o.Messages.Drop(p.scans, q.Name, which)
	return p.reportOnJob(w, r, n, "The job's dead letter is deleted.", err)
}

// startJob makes a delayed job due.
func (p *Page) startJob(w http.ResponseWriter, r *http.Request) (string, error) {
	which := messages.Selection{IDs: []string{r.PostFormValue("job")}}
	var err error
	if r.PostForm.Has("keys") {
		which, err = confirmedDelayed(r)
	} else {
		_, err = p.confirmedRecord(r)
	}
	if err != nil {
		return "", err
	}
	out, err := p.o.Messages.Reschedule(p.scans, which, p.o.Now())
	done := "The job is in its queue, and starts when a worker is free."
	if out.Deferred+out.StillCancelled+out.Expired > 0 {
		done = "The job is in its queue. " + strings.Join(rescheduleNotes(&out), " ")
	}
	return p.reportOnJob(w, r, *out.Rescheduled, done, err)
}

// reportOnJob returns the result of an action that has changed n messages. It searches again, so that the job's view
// no longer shows them.
func (p *Page) reportOnJob(w http.ResponseWriter, r *http.Request, n int, done string, err error) (string, error) {
	_, _ = p.searchQueues(w, r) // if it fails, the view shows the time of the earlier search
	switch {
	case n > 0:
		return done, nil
	case err != nil:
		return "", err
	}
	return "", errJobChanged
}

func (p *Page) cancelJob(_ http.ResponseWriter, r *http.Request) (string, error) {
	if p.o.Source.Jobs == nil {
		return "", errNoStore
	}
	switch record, err := p.o.Source.Jobs.Cancel(detached(r), r.PostFormValue("job")); {
	case err != nil:
		return "", err
	case record.State == jobstore.Cancelled && describesNoJob(&record) && !r.PostForm.Has("found"):
		return "No known job was affected. If a job with exactly this id reaches a pool with a job store, it does not run.", nil
	case record.State == jobstore.Cancelled:
		return "The job is cancelled.", nil
	case record.State.Final():
		return "", fmt.Errorf("the job was not cancelled: it has already ended in the state %s", record.State)
	}
	return "The job was told to stop.", nil
}

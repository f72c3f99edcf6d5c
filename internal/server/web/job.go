package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/store"
)

// jobView is the data of the view of one job: its record, and the places where its id was found.
type jobView struct {
	jobRecord        // in the state Unknown if there is no record
	HasStore  bool   // the instance has a job store
	Invalid   string // why no job can have this id
	Failure   string // why the record could not be read

	Running []control.Task // on this instance
	Search  *jobSearch     // the latest search of the queues; its At is zero if there was none
	Due     bool           // the browser should request a search
}

func (p *Page) job(f *frame, r *http.Request) any {
	// The search field sends q. It is trimmed, because a pasted id often has spaces around it.
	id := cmp.Or(r.FormValue("id"), strings.TrimSpace(r.FormValue("q")))
	f.Title = "Job " + clip(80, id)
	v := &jobView{HasStore: p.o.Source.Jobs != nil}
	if err := store.CheckID(id); err != nil {
		f.Title, f.status = "Invalid job id", http.StatusBadRequest
		v.Invalid = sentence(strings.TrimPrefix(err.Error(), store.ErrInvalid.Error()+": "))
		return v
	}
	v.Record = store.Record{ID: id, State: store.Unknown}
	if v.HasStore {
		ctx, cancel := context.WithTimeout(r.Context(), storeTimeout)
		defer cancel()
		if record, err := p.o.Source.Jobs.Get(ctx, id); err != nil {
			v.Failure = err.Error()
		} else {
			v.jobRecord = visibleRecord(f, record)
		}
	}
	for _, t := range p.o.Source.Tasks() {
		if t.ID == v.MessageID() {
			v.Running = append(v.Running, t)
		}
	}
	v.Search = p.searches.latest(v.MessageID(), f.Now)
	v.Due = !v.Recorded() && len(v.Running) == 0 && v.Search.due(r, f.Now)
	return v
}

// Recorded reports whether the job has a record.
func (v *jobView) Recorded() bool { return v.State != store.Unknown }

// MessageID returns the id of the job's message. For a chain, that is the id of the current step.
func (v *jobView) MessageID() string { return cmp.Or(v.Step, v.ID) }

// MayBeDead reports whether the record says that the job's message has become a dead letter.
func (v *jobView) MayBeDead() bool {
	return v.State == store.Failed || v.State == store.Cancelled && v.Task != ""
}

// Cancellable reports whether the store can cancel the job.
func (v *jobView) Cancellable() bool {
	if v.Recorded() {
		return !v.State.Final() && !v.CancelRequested
	}
	return v.HasStore && v.Failure == "" && len(v.Running)+len(v.Search.Dead) == 0
}

// Arguments returns the job's arguments for display.
func (v *jobView) Arguments() string { return indented(v.Args) }

// ResultText returns the job's result for display.
func (v *jobView) ResultText() string { return indented(clip(keptBody, string(v.Result))) }

func (p *Page) cancelJob(_ http.ResponseWriter, r *http.Request) (string, error) {
	if p.o.Source.Jobs == nil {
		return "", errors.New("this instance has no job store")
	}
	switch record, err := p.o.Source.Jobs.Cancel(detached(r), r.PostFormValue("job")); {
	case err != nil:
		return "", err
	case record.State == store.Cancelled:
		return "The job is cancelled.", nil
	case record.State.Final():
		return "", fmt.Errorf("the job was not cancelled: it has already ended in the state %s", record.State)
	}
	return "The job was told to stop.", nil
}

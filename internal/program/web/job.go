package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task/codec"
)

// jobView is the data of the view of one job: its record, and the places where its id was found.
type jobView struct {
	jobRecord        // in the state Unknown if there is no record
	HasStore  bool   // the instance has a job store
	Invalid   string // why no job can have this id
	Failure   string // why the record could not be read
	Timeline  timeline

	Restorable bool // the job is cancelled and has not reached a worker since

	Running   []control.Task // on this instance
	Search    *jobSearch     // the latest search of the queues; its At is zero if there was none
	SearchDue bool           // the browser should request a search
	Letter    *deadMatch     // the job's dead letter, if the search has found it
	Pool      *poolRow       // the pool that a replay would send to, or nil
}

func (p *Page) job(f *frame, r *http.Request) any {
	// The search field sends q. It is trimmed, because a pasted id often has spaces around it.
	id := cmp.Or(r.FormValue("id"), strings.TrimSpace(r.FormValue("q")))
	f.Title = "Job " + clip.Text(visibleID(id), 80)
	v := &jobView{HasStore: p.o.Source.Jobs != nil}
	if err := store.CheckID(id); err != nil {
		f.Title = "Invalid job id"
		f.status = http.StatusBadRequest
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
		if v.State == store.Waiting {
			v.kind, _ = p.o.WaitingKind(ctx, id) // without it, the view says "Waiting"
		}
		if v.State == store.Cancelled && p.o.Restorable != nil && p.mayRestore(v.Queue) {
			v.Restorable, _ = p.o.Restorable(ctx, id) // without it, the button appears at the next refresh
		}
		v.Timeline = timelineOf(r, v)
		f.extraRest = time.Duration(len(v.Steps)) * restPerStep
	}
	running, _ := p.o.Source.Tasks() // the overview reports a replica that does not answer
	for _, t := range running {
		if t.ID == v.MessageID() {
			v.Running = append(v.Running, t)
		}
	}
	v.Search = p.searches.latest(v.MessageID(), v.Version(), f.Now)
	v.SearchDue = (v.MayBeDead() || !v.Recorded() && len(v.Running) == 0) && v.Search.due(r, f.Now)
	if v.Letter = v.deadLetter(); v.Letter != nil {
		if w := f.pool(v.Letter.In.Pool); w != nil {
			v.Pool = new(rowOf(f, w))
		}
	}
	return v
}

// Version identifies the state of the record. A search that was made for another version is outdated:
// the job may have been replayed and have failed again.
func (v *jobView) Version() string {
	if !v.Recorded() {
		return ""
	}
	return fmt.Sprint(v.State, "-", v.Updated.UnixMilli())
}

// deadLetter returns the last dead letter that fits the record. Ids need not be unique, so the search
// may also have found those of other jobs.
func (v *jobView) deadLetter() *deadMatch {
	for _, m := range slices.Backward(v.Search.Dead) {
		fits := !m.ofOtherJob && m.Queue == v.Queue && (v.Error == nil || m.Reason == v.Error.Reason)
		if !v.Recorded() || v.MayBeDead() && !v.Restorable && fits {
			return &m
		}
	}
	return nil
}

// Recorded reports whether the job has a record.
func (v *jobView) Recorded() bool { return v.State != store.Unknown }

// MessageID returns the id of the job's message. For a chain, that is the id of the current step.
func (v *jobView) MessageID() string { return cmp.Or(v.Step, v.ID) }

// MayBeDead reports whether the record says that the job's message has become a dead letter.
func (v *jobView) MayBeDead() bool {
	return v.State == store.Failed || v.State == store.Cancelled && v.Task != ""
}

// NeverSent reports whether the job has failed only because an earlier job of its Celery workflow has.
func (v *jobView) NeverSent() bool {
	return v.Error != nil && v.Error.Reason == jobrecord.ReasonDependency
}

// Cancellable reports whether the store can cancel the job.
func (v *jobView) Cancellable() bool {
	if v.Recorded() {
		return !v.State.Final() && !v.CancelRequested
	}
	return v.HasStore && v.Failure == "" && len(v.Running)+len(v.Search.Dead) == 0
}

// Stoppable reports whether the store or this instance can cancel the job.
func (v *jobView) Stoppable() bool { return v.Cancellable() || !v.Recorded() && len(v.Running) > 0 }

func (p *Page) replayJob(w http.ResponseWriter, r *http.Request) (string, error) {
	return p.changeLetter(w, r, func(which messages.Selection) (int, string, error) {
		out, err := p.o.Messages.Replay(p.scans, which)
		return out.Replayed, withChordWarning("The job is back in its queue.", out.InChords), err
	})
}

func (p *Page) deleteJob(w http.ResponseWriter, r *http.Request) (string, error) {
	return p.changeLetter(w, r, func(which messages.Selection) (int, string, error) {
		n, err := p.o.Messages.Drop(p.scans, which)
		return n, "The job's dead letter is deleted.", err
	})
}

// changeLetter applies do to one dead letter, and searches again so that the job's view no longer shows it.
func (p *Page) changeLetter(w http.ResponseWriter, r *http.Request, do func(messages.Selection) (n int, done string, err error)) (string, error) {
	which, err := p.selectionOf(r)
	if err != nil {
		return "", err
	}
	which.ID = r.PostFormValue("job")
	which.Body = r.PostFormValue("body")
	which.Max = 1
	if err := store.CheckID(which.ID); err != nil {
		return "", err
	}
	n, done, err := do(which)
	_, _ = p.searchQueues(w, r) // if it fails, the view shows the time of the earlier search
	switch {
	case n > 0:
		return done, nil
	case err != nil:
		return "", err
	}
	return "", errors.New("its dead letter is no longer there: somebody has replayed or deleted it, or is reading it")
}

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

// mayRestore reports whether the web UI offers to undo the cancellations in a queue. It cannot do that for Celery or
// Dramatiq. A job that had no record when it was cancelled has no queue, and may belong to any pool.
func (p *Page) mayRestore(queue string) bool {
	frameworks := p.revokingQueues()
	hasPool := false
	for _, pool := range p.o.Source.Work().Pools {
		hasPool = hasPool || pool.Queue == queue
		if target := codec.DramatiqForward(pool.Queue); target != "" {
			frameworks[target] = true
		}
	}
	if queue == "" {
		return len(frameworks) == 0
	}
	return hasPool && !frameworks[queue]
}

func (p *Page) restoreJob(_ http.ResponseWriter, r *http.Request) (string, error) {
	id := r.PostFormValue("job")
	if err := store.CheckID(id); err != nil {
		return "", err
	}
	switch restored, err := p.o.Messages.Restore(detached(r), r.PostFormValue("queue"), []string{id}); {
	case err != nil:
		return "", err
	case len(restored) == 0:
		return "", errors.New("nothing was changed: the job is no longer cancelled, or has become a dead letter that you can replay")
	}
	return "The cancellation is undone.", nil
}

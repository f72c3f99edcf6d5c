package web

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/control"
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

	Similar   []string       // if no job is known to have the id, some ids that start with it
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
	if err := jobstore.CheckID(id); err != nil {
		f.Title = "Invalid job id"
		f.status = http.StatusBadRequest
		v.Invalid = sentence(strings.TrimPrefix(err.Error(), jobstore.ErrInvalid.Error()+": "))
		return v
	}
	v.Record = jobstore.Record{ID: id, State: jobstore.Unknown}
	if v.HasStore {
		ctx, cancel := context.WithTimeout(r.Context(), storeTimeout)
		defer cancel()
		if record, err := p.o.Source.Jobs.Get(ctx, id); err != nil {
			v.Failure = err.Error()
		} else {
			v.jobRecord = visibleRecord(f, record)
		}
		if v.State == jobstore.Waiting {
			v.kind, _ = p.o.WaitingKind(ctx, id) // without it, the view says "Waiting"
		}
		if v.State == jobstore.Cancelled && p.o.Restorable != nil && p.mayRestore(v.Queue) {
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
	if v.NoKnownJob() && len(v.Running) == 0 {
		v.Similar = p.idsWithPrefix(r.Context(), id, running)
	}
	v.Search = p.searches.latest(v.MessageID(), v.Version(), f.Now)
	v.SearchDue = (v.MayBeDead() || !v.Recorded() && len(v.Running) == 0) && v.Search.due(f.Now)
	if v.Letter = v.deadLetter(); v.Letter != nil {
		if w := f.pool(v.Letter.In.Pool); w != nil {
			v.Pool = new(rowOf(f, w))
		}
	}
	return v
}

// maxSimilar is how many ids the view offers for a shortened one.
const maxSimilar = 10

// idsWithPrefix returns some longer ids of records and running jobs that start with prefix.
func (p *Page) idsWithPrefix(ctx context.Context, prefix string, running []control.Task) (ids []string) {
	for _, t := range running {
		ids = append(ids, t.ID)
	}
	if p.o.Source.Jobs != nil {
		ctx, cancel := context.WithTimeout(ctx, countTimeout)
		defer cancel()
		jobs, _, _ := p.listJobs(ctx, jobstore.Filter{IDPrefix: prefix, Limit: maxSimilar + 1}, "") // the view reports a failure of the store already
		for i := range jobs {
			ids = append(ids, jobs[i].ID)
		}
	}
	ids = slices.DeleteFunc(ids, func(id string) bool { return id == prefix || !strings.HasPrefix(id, prefix) })
	slices.Sort(ids)
	ids = slices.Compact(ids)
	return ids[:min(len(ids), maxSimilar)]
}

// describesNoJob reports whether the store knows no job with the record's id. A cancellation or a signal can create a
// record for any id.
func describesNoJob(r *jobstore.Record) bool { return r.Task == "" && r.Queue == "" && r.Step == "" }

// NoKnownJob reports whether the store knows no job with the id.
func (v *jobView) NoKnownJob() bool { return describesNoJob(&v.Record) }

// Version identifies the state of the record. A search that was made for another version is outdated:
// the job may have been replayed and have failed again.
func (v *jobView) Version() string { return versionOf(&v.Record) }

func versionOf(r *jobstore.Record) string {
	if r.State == jobstore.Unknown {
		return ""
	}
	return fmt.Sprint(r.State, "-", r.Updated.UnixMilli())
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
func (v *jobView) Recorded() bool { return v.State != jobstore.Unknown }

// MessageID returns the id of the job's message. For a chain, that is the id of the current step.
func (v *jobView) MessageID() string { return cmp.Or(v.Step, v.ID) }

// MayBeDead reports whether the record says that the job's message has become a dead letter.
func (v *jobView) MayBeDead() bool {
	return v.State == jobstore.Failed || v.State == jobstore.Cancelled && v.Task != ""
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

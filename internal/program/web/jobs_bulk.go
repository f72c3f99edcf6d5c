package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/selection"
)

// This file cancels or replays all jobs that match the filter of the Jobs view.

// selectTimeout is how long the view lists the jobs of a confirmation that is being opened. page.js waits longer.
const selectTimeout = 25 * time.Second

// bulk says what the actions of the Jobs view would change.
type bulk struct {
	Filters          []string              // the filters, in words
	Kind             jobrecord.WaitingKind // that of the selected tab, if it has one
	Cancel, Replay   bulkForm
	ReplaysCancelled bool
	Revoked          int64 // cancelled Celery jobs, which cannot be replayed
}

// bulkForm is the confirmation of one action.
type bulkForm struct {
	Jobs   int64
	Filter string // the query with which the action finds the jobs again
	Keys   string // empty if page.js has to request them
}

// listedJob is a record in a list.
type listedJob struct {
	jobstore.Record
	jobrecord.Listed
}

// key stays the same while a job waits, starts and is tried again. A job that has ended has a new key each time.
func (j *listedJob) key() selection.Key {
	var ended int64
	if j.State.Final() {
		ended = j.Updated.UnixMilli()
	}
	return selection.KeyOf(nil, j.ID, j.Task, j.Args, j.Revision, ended)
}

// bulkOf returns the actions for a view. whole has all jobs that match the filter if they fit on one page.
func (p *Page) bulkOf(f *frame, r *http.Request, filter jobstore.Filter, records recordCounts, whole []listedJob) (b bulk, err error) {
	q := r.URL.Query()
	b = bulk{Filters: filtersInWords(q), Kind: tabOf(q).kind, ReplaysCancelled: filter.State == jobstore.Cancelled}
	for _, state := range cancellable(filter) {
		n, _ := records.of(tab{state, b.Kind})
		b.Cancel.Jobs += n
	}
	for _, state := range replayable(filter) {
		b.Replay.Jobs += int64(records.states[state])
	}
	p.excludeRevoked(r.Context(), &b, filter)
	fill := func(ctx context.Context, id string, form *bulkForm, states []jobstore.State) {
		jobs := whole
		if err != nil || form.Jobs == 0 || !f.hasKeys(id, form.Jobs) {
			return
		}
		if jobs == nil {
			limited, cancel := context.WithTimeout(ctx, selectTimeout)
			defer cancel()
			jobs, err = p.matchingJobs(limited, filter, b.Kind, states, nil)
		}
		*form = p.formFor(q, jobs, states)
	}
	fill(r.Context(), "cancel", &b.Cancel, cancellable(filter))
	fill(r.Context(), "replay", &b.Replay, replayable(filter))
	return b, err
}

// formFor returns the confirmation for those of the jobs that are in one of the states.
func (p *Page) formFor(query url.Values, jobs []listedJob, states []jobstore.State) bulkForm {
	revoking := p.revokingQueues()
	var keys []selection.Key
	var oldest time.Time
	for i := range jobs {
		j := &jobs[i]
		if !slices.Contains(states, j.State) || j.State == jobstore.Cancelled && revoking[j.Queue] {
			continue
		}
		keys = append(keys, j.key())
		if oldest.IsZero() || j.Updated.Before(oldest) {
			oldest = j.Updated
		}
	}
	// A filter such as 2h would mean another time when the form is posted. This one also bounds the search.
	q := maps.Clone(query)
	q.Set("since", oldest.UTC().Add(-time.Minute).Format(time.RFC3339))
	q.Del("after")
	return bulkForm{Jobs: int64(len(keys)), Filter: q.Encode(), Keys: selection.Encode(keys...)}
}

// filtersInWords describes the filters that the server has applied. The fields on the page may have other values.
func filtersInWords(q url.Values) (all []string) {
	for _, filter := range []struct{ name, words string }{
		{"state", "state"}, {"queue", "queue"}, {"task", "task"}, {"prefix", "id starts with"}, {"since", "changed since"}, {"grep", "contains"},
	} {
		if value := strings.TrimSpace(q.Get(filter.name)); value != "" {
			all = append(all, filter.words+" “"+value+"”")
		}
	}
	return all
}

// excludeRevoked takes the cancelled jobs of Celery applications out of a replay, because they have no dead letters.
func (p *Page) excludeRevoked(ctx context.Context, b *bulk, filter jobstore.Filter) {
	if !b.ReplaysCancelled || b.Replay.Jobs == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	wanted := filter.Queue
	for filter.Queue = range p.revokingQueues() {
		if wanted == "" || wanted == filter.Queue {
			counts, _ := p.o.CountJobs(ctx, filter) // without the count, the replay reports what it has left out
			b.Revoked += int64(counts[jobstore.Cancelled])
		}
	}
	b.Replay.Jobs = max(b.Replay.Jobs-b.Revoked, 0)
}

func (p *Page) revokingQueues() map[string]bool {
	queues := map[string]bool{}
	for _, pool := range p.o.Source.Work().Pools {
		if pool.Revokes {
			queues[pool.Queue] = true
		}
	}
	return queues
}

// cancellable returns the states of the matching jobs that a bulk cancellation changes.
func cancellable(f jobstore.Filter) []jobstore.State {
	return slices.DeleteFunc([]jobstore.State{jobstore.Waiting, jobstore.Running}, func(s jobstore.State) bool { return f.State != "" && f.State != s })
}

// replayable returns the states of the matching jobs that a bulk replay runs. That includes cancelled jobs
// only if the filter asks for them.
func replayable(f jobstore.Filter) []jobstore.State {
	switch f.State {
	case "", jobstore.Failed:
		return []jobstore.State{jobstore.Failed}
	case jobstore.Cancelled:
		return []jobstore.State{jobstore.Cancelled}
	default:
		return nil
	}
}

// listJobs returns a page of jobs, and Filter.After for the next one.
func (p *Page) listJobs(ctx context.Context, filter jobstore.Filter, kind jobrecord.WaitingKind) (jobs []listedJob, next string, err error) {
	page, listed, err := p.o.ListJobs(ctx, filter, kind)
	for i := range page.Jobs {
		jobs = append(jobs, listedJob{page.Jobs[i], listed[i]})
	}
	return jobs, page.Next, err
}

// matchingJobs returns the jobs in the states that match the filter and were shown. If shown is nil, it returns as
// many as the view counts.
func (p *Page) matchingJobs(ctx context.Context, filter jobstore.Filter, kind jobrecord.WaitingKind, states []jobstore.State, shown *selection.Set) ([]listedJob, error) {
	var all []listedJob
	filter.Limit = jobstore.MaxLimit
	for _, filter.State = range states {
		filter.After = ""
		for read := 0; shown == nil && read < jobstore.MaxCount || shown != nil && shown.Missing() > 0; read += filter.Limit {
			jobs, next, err := p.listJobs(ctx, filter, kind)
			if err != nil {
				return nil, err
			}
			all = append(all, slices.DeleteFunc(jobs, func(j listedJob) bool { return shown != nil && !shown.Take(j.key()) })...)
			filter.After = next
			if next == "" {
				break
			}
		}
	}
	return all, nil
}

// confirmedJobs returns those jobs of a confirmation that are unchanged, and still match its filter.
func (p *Page) confirmedJobs(r *http.Request, states func(jobstore.Filter) []jobstore.State) ([]listedJob, *selection.Set, error) {
	if p.o.Source.Jobs == nil {
		return nil, nil, errNoStore
	}
	shown, err := confirmed(r)
	q, unreadable := url.ParseQuery(r.PostFormValue("filter"))
	filter, invalid := filterOf(q, &frame{Now: p.o.Now(), Bodies: !p.o.HideBodies})
	if err := cmp.Or(err, unreadable, invalid); err != nil {
		return nil, nil, err
	}
	jobs, err := p.matchingJobs(detached(r), filter, tabOf(q).kind, states(filter), shown)
	return jobs, shown, err
}

func (p *Page) cancelJobs(_ http.ResponseWriter, r *http.Request) (string, error) {
	jobs, shown, err := p.confirmedJobs(r, cancellable)
	if err != nil {
		return "", err
	}
	ids := make([]string, len(jobs))
	for i := range jobs {
		ids[i] = jobs[i].ID
	}
	n, err := p.o.CancelAll(detached(r), ids)
	o := outcomeOf("Cancelled", n, shown, "job")
	if err != nil {
		return "", fmt.Errorf("the cancellation was interrupted after at least %s of %s, and the others may still run; repeat it: %w", display.Number(n), o.all, err)
	}
	o.changed = o.selected - n // some may have ended since they were listed
	return o.report(nil)
}

func (p *Page) replayJobs(_ http.ResponseWriter, r *http.Request) (string, error) {
	jobs, shown, err := p.confirmedJobs(r, replayable)
	if err != nil {
		return "", err
	}
	byQueue := map[string][]string{}
	for i := range jobs {
		byQueue[jobs[i].Queue] = append(byQueue[jobs[i].Queue], jobs[i].ID)
	}
	found := len(jobs) // the records need not stay in memory during the replay
	hasLaterSteps := slices.ContainsFunc(jobs, func(j listedJob) bool { return j.Error != nil && j.Error.Reason == jobrecord.ReasonDependency })
	var total messages.ReplayResult
	for _, queue := range slices.Sorted(maps.Keys(byQueue)) {
		out, failure := p.replayIDs(queue, byQueue[queue])
		total.Replayed += out.Replayed
		total.Restored += out.Restored
		total.Unchecked += out.Unchecked
		total.InChords += out.InChords
		err = cmp.Or(err, failure)
	}
	o := outcomeOf("Replayed", total.Replayed+total.Restored, shown, "job")
	if n := found - o.n; n > 0 {
		o.notes = append(o.notes, display.Number(n)+display.Plural(n, " has", " have")+" no dead letter to replay.")
		if hasLaterSteps {
			o.notes = append(o.notes, "The later jobs of a chain need none: they run after the replayed job.")
		}
	}
	o.notes = append(o.notes, replayNotes(&total)...)
	return o.report(err)
}

// replayIDs does what `dlq replay --id` does for the pool of a queue. The queue is empty for jobs that were cancelled
// before they had a record, and any pool with a job store can undo that.
func (p *Page) replayIDs(queue string, ids []string) (messages.ReplayResult, error) {
	if queue == "" && !p.mayRestore(queue) {
		return messages.ReplayResult{}, errors.New("a job that was cancelled without a record may belong to Celery or Dramatiq: use `magne-actors dlq replay POOL --id ID`")
	}
	pools := p.o.Source.Work().Pools
	q, found := p.findDeadQueue(p.scans, func(q deadQueue) bool {
		lacksRecords := func(pool control.PoolWork) bool { return pool.Queue == q.Work && !pool.KeepsRecords }
		return q.Work != "" && q.Pool != jobstore.Queue && (q.Work == queue || queue == "" && !slices.ContainsFunc(pools, lacksRecords))
	})
	if !found {
		return messages.ReplayResult{}, fmt.Errorf("no running instance has a pool for the queue %q: start one, or use `magne-actors dlq replay`", queue)
	}
	out, err := p.o.Messages.Replay(p.scans, q, messages.Selection{IDs: ids}, false)
	if out.Replayed > 0 {
		p.dead.Store(nil) // it lists messages that are gone
	}
	return out, err
}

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
	"strconv"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/store"
)

// This file cancels or replays all jobs that match the filter of the Jobs view.

// bulk says what the actions of the Jobs view would change.
type bulk struct {
	Filter           string                // the query of the view
	Kind             jobrecord.WaitingKind // that of the selected tab, if it has one
	Cancel, Replay   int64                 // the number of jobs
	ReplaysCancelled bool
	Revoked          int64 // cancelled Celery jobs, which cannot be replayed
}

func bulkOf(q url.Values, filter store.Filter, records recordCounts) bulk {
	q.Del("after")
	b := bulk{Filter: q.Encode(), Kind: tabOf(q).kind, ReplaysCancelled: filter.State == store.Cancelled}
	for _, state := range cancellable(filter) {
		n, _ := records.of(tab{state, b.Kind})
		b.Cancel += n
	}
	for _, state := range replayable(filter) {
		b.Replay += int64(records.states[state])
	}
	return b
}

// excludeRevoked takes the cancelled jobs of Celery applications out of a replay, because they have no dead letters.
func (p *Page) excludeRevoked(ctx context.Context, b *bulk, filter store.Filter) {
	if !b.ReplaysCancelled || b.Replay == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	wanted := filter.Queue
	for filter.Queue = range p.revokingQueues() {
		if wanted == "" || wanted == filter.Queue {
			counts, _ := p.o.CountJobs(ctx, filter) // without the count, the replay reports what it has left out
			b.Revoked += int64(counts[store.Cancelled])
		}
	}
	b.Replay = max(b.Replay-b.Revoked, 0)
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
func cancellable(f store.Filter) []store.State {
	return slices.DeleteFunc([]store.State{store.Waiting, store.Running}, func(s store.State) bool { return f.State != "" && f.State != s })
}

// replayable returns the states of the matching jobs that a bulk replay runs. That includes cancelled jobs
// only if the filter asks for them.
func replayable(f store.Filter) []store.State {
	switch f.State {
	case "", store.Failed:
		return []store.State{store.Failed}
	case store.Cancelled:
		return []store.State{store.Cancelled}
	default:
		return nil
	}
}

// selectedJob is what an action needs to know about a matching job.
type selectedJob struct {
	id, queue, reason string
	updated           int64
}

// selectJobs returns the jobs that match the filter of a form in the given states, and the number that the
// user has confirmed. If more jobs match by now, it leaves out those that have changed last.
func (p *Page) selectJobs(r *http.Request, states func(store.Filter) []store.State) (all []selectedJob, confirmed int, err error) {
	q, err := url.ParseQuery(r.PostFormValue("filter"))
	confirmed, _ = strconv.Atoi(r.PostFormValue("count"))
	if err != nil || confirmed < 1 || p.o.Source.Jobs == nil {
		return nil, 0, errors.New("the form does not select any jobs: reload the page")
	}
	filter, err := filterOf(q, &frame{Now: p.o.Now(), Bodies: !p.o.HideBodies})
	if err != nil {
		return nil, 0, err
	}
	for _, filter.State = range states(filter) {
		if all, err = p.appendJobs(detached(r), all, filter, tabOf(q).kind); err != nil {
			return nil, 0, err
		}
	}
	if filter.State == store.Cancelled {
		revoking := p.revokingQueues()
		all = slices.DeleteFunc(all, func(j selectedJob) bool { return revoking[j.queue] })
	}
	slices.SortStableFunc(all, func(a, b selectedJob) int { return cmp.Compare(a.updated, b.updated) })
	return all[:min(len(all), confirmed)], confirmed, nil
}

// appendJobs appends as many matching jobs as the view can count.
func (p *Page) appendJobs(ctx context.Context, all []selectedJob, filter store.Filter, kind jobrecord.WaitingKind) ([]selectedJob, error) {
	filter.After = ""
	filter.Limit = store.MaxLimit
	for range store.MaxCount / store.MaxLimit {
		page, _, err := p.o.ListJobs(ctx, filter, kind)
		if err != nil {
			return nil, err
		}
		for i := range page.Jobs {
			r := &page.Jobs[i]
			j := selectedJob{id: r.ID, queue: r.Queue, updated: r.Updated.UnixMilli()}
			if r.Error != nil {
				j.reason = r.Error.Reason
			}
			all = append(all, j)
		}
		filter.After = page.Next
		if page.Next == "" {
			break
		}
	}
	return all, nil
}

func (p *Page) cancelJobs(_ http.ResponseWriter, r *http.Request) (string, error) {
	jobs, confirmed, err := p.selectJobs(r, cancellable)
	if err != nil {
		return "", err
	}
	ids := make([]string, len(jobs))
	for i, j := range jobs {
		ids[i] = j.id
	}
	n, err := p.o.CancelAll(detached(r), ids)
	if err != nil {
		return "", fmt.Errorf("the cancellation was interrupted after at least %s of %s, and the others may still run; repeat it: %w",
			display.Number(n), display.Quantity(confirmed, "job"), err)
	}
	return bulkOutcome("Cancelled", n, confirmed, "The others had ended, or no longer matched.", nil)
}

func (p *Page) replayJobs(_ http.ResponseWriter, r *http.Request) (string, error) {
	jobs, confirmed, err := p.selectJobs(r, replayable)
	reasons := map[string]map[string]string{} // by queue and id
	for _, j := range jobs {
		if reasons[j.queue] == nil {
			reasons[j.queue] = map[string]string{}
		}
		reasons[j.queue][j.id] = j.reason
	}
	anyway := r.PostForm.Has("anyway")
	var n, inChords int
	if err == nil && anyway {
		n, err = p.restoreJobs(p.scans, reasons)
	}
	restored := n
	for _, q := range deadQueues(p.o.Source.Work().Pools) {
		if of := reasons[q.Work]; len(of) > 0 && q.Work != "" && err == nil {
			var out messages.ReplayResult
			out, err = p.o.Messages.Replay(p.scans, messages.Selection{Queue: q.Name, Work: q.Work, Jobs: of, Max: len(of), Anyway: anyway})
			n += out.Replayed
			inChords += out.InChords
		}
	}
	if n > restored {
		p.dead.Store(nil) // it lists messages that are gone
	}
	others := "The others have no dead letter in a pool of this instance, or ended with an expected error."
	if slices.ContainsFunc(jobs, func(j selectedJob) bool { return j.reason == jobrecord.ReasonDependency }) {
		others += " The later jobs of a chain need none: they run after the replayed job."
	}
	done, err := bulkOutcome("Replayed", n, confirmed, others, err)
	if restored > 0 && err == nil {
		done += " " + display.Quantity(restored, "job") + display.Plural(restored,
			" was not a dead letter yet, and runs when it is due.", " were not dead letters yet, and run when they are due.")
	}
	return withChordWarning(done, inChords), err
}

// restoreJobs undoes the cancellations of the jobs that are not dead letters yet, and removes those jobs from
// reasons. It must precede the replay, which would otherwise take an earlier job's dead letter with the same id.
func (p *Page) restoreJobs(ctx context.Context, reasons map[string]map[string]string) (n int, err error) {
	for queue, of := range reasons {
		ids := slices.DeleteFunc(slices.Collect(maps.Keys(of)), func(id string) bool { return of[id] != job.Cancelled })
		if len(ids) == 0 || !p.mayRestore(queue) {
			continue
		}
		restored, err := p.o.Messages.Restore(ctx, queue, ids)
		n += len(restored)
		if err != nil {
			return n, err
		}
		for _, id := range restored {
			delete(of, id)
		}
	}
	return n, nil
}

// bulkOutcome reports that n of the confirmed jobs were changed. others explains the rest.
func bulkOutcome(did string, n, confirmed int, others string, err error) (string, error) {
	all := display.Quantity(confirmed, "job")
	if err == nil && n < confirmed {
		return partly(did, n, all, others)
	}
	return outcome(did, n, confirmed, all, err)
}

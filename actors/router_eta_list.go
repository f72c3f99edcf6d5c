package actors

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// This file lists and deletes the jobs that wait in the routers, for `delayed` and the web UI.

// etaRequestTimeout ends the wait for a router, which loses its messages if it restarts.
const etaRequestTimeout = 10 * time.Second

// etaRequest asks a router for its ETA jobs. With remove, the router deletes the jobs with those keys,
// and replies only with them.
type etaRequest struct {
	remove map[string]bool
	reply  chan []etaJob // the router sends once; it has room for that
}

func (r *router) onETARequest(m *etaRequest) (jobs []etaJob) {
	if m.remove == nil {
		return slices.Collect(maps.Values(r.eta.jobs))
	}
	for x, j := range r.eta.jobs {
		if m.remove[j.key] && !slices.ContainsFunc(x.deliveries, delivery.lost) {
			x.disposition = &disposition{action: ackIt, attempt: attemptOf(x.message), reason: reasonDropped}
			r.settle(x, broker.Ack)
			jobs = append(jobs, j)
		}
	}
	if len(jobs) > 0 {
		r.pool.log.Info("removed scheduled jobs at an operator's request", "jobs", len(jobs))
	}
	return jobs
}

// countETAJobs counts the ETA jobs by the queue in which they run.
func (s *System) countETAJobs() map[string]int {
	counts := map[string]int{}
	for _, p := range s.pools.all() {
		if n := p.eta.count.Load(); n > 0 {
			counts[nextQueue(p)] += int(n)
		}
	}
	return counts
}

// askRouters sends an etaRequest to the pools with ETA jobs, and blocks until they have replied.
func (s *System) askRouters(ctx context.Context, remove map[string]bool) (all []etaJob, err error) {
	ctx, cancel := context.WithTimeout(ctx, etaRequestTimeout)
	defer cancel()
	for _, p := range s.pools.all() {
		if p.eta.count.Load() == 0 {
			continue
		}
		reply := make(chan []etaJob, 1)
		p.toRouter(&etaRequest{remove, reply})
		select {
		case jobs := <-reply:
			all = append(all, jobs...)
		case <-ctx.Done():
			return all, fmt.Errorf("the pool %s has not answered: %w", p.Name, ctx.Err())
		}
	}
	return all, nil
}

// listETAJobs returns a page of jobs, the earliest first. Of the filters, it applies only the queues.
func (s *System) listETAJobs(ctx context.Context, q *jobrecord.BacklogQuery) (page jobrecord.BacklogListing, err error) {
	jobs, err := s.askRouters(ctx, nil)
	jobs = slices.DeleteFunc(jobs, func(j etaJob) bool {
		otherQueue := len(q.Queues) > 0 && !slices.Contains(q.Queues, j.queue)
		return otherQueue || j.compare(q.After) <= 0 || !q.After.Includes(j.since)
	})
	slices.SortFunc(jobs, func(a, b etaJob) int { return a.compare(b.cursor()) })
	size := 0
	for i, j := range jobs {
		if i == jobrecord.BacklogBatch || size > maxListedBytes {
			page.Next = new(jobs[i-1].cursor())
			page.Next.End = q.After.End
			break
		}
		listed := jobrecord.ListedJob{Key: j.key, Queue: j.queue, Due: j.due}
		listed.Encoded, _ = dlq.Encode(j.message) // otherwise the command shows a damaged message
		shortenListed(&listed, "")                // the kind of a Dramatiq job is in its body
		size += len(listed.Encoded)
		page.Jobs = append(page.Jobs, listed)
	}
	return page, err
}

func (j *etaJob) cursor() jobrecord.BacklogCursor {
	return jobrecord.BacklogCursor{Due: j.due.UnixMilli(), Key: j.key}
}

func (j *etaJob) compare(c jobrecord.BacklogCursor) int {
	return cmp.Or(cmp.Compare(j.due.UnixMilli(), c.Due), cmp.Compare(j.key, c.Key))
}

// deleteETAJobs deletes those of the jobs that are not due yet, and returns their keys.
func (s *System) deleteETAJobs(ctx context.Context, keys []string) (deleted []string, err error) {
	remove := map[string]bool{}
	for _, key := range keys {
		remove[key] = true
	}
	jobs, err := s.askRouters(ctx, remove)
	for _, j := range jobs {
		deleted = append(deleted, j.key)
	}
	return deleted, err
}

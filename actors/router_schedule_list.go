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
	"github.com/magne-actors/magne-actors/internal/durable"
)

// This file lists and deletes the jobs that wait in the routers, for `delayed` and the web UI.

// scheduledTimeout ends the wait for a router, which loses its messages if it restarts.
const scheduledTimeout = 10 * time.Second

// scheduledRequest asks a router for its scheduled jobs. With remove, the router deletes the jobs with those keys,
// and replies only with them.
type scheduledRequest struct {
	remove map[string]bool
	reply  chan []scheduledJob // the router sends once; it has room for that
}

func (r *router) onScheduledRequest(m *scheduledRequest) (jobs []scheduledJob) {
	if m.remove == nil {
		return slices.Collect(maps.Values(r.schedule.jobs))
	}
	for x, j := range r.schedule.jobs {
		if m.remove[j.key] && !slices.ContainsFunc(x.deliveries, delivery.lost) {
			x.verdict = &verdict{action: ackIt, attempt: attemptOf(x.message), reason: reasonDropped}
			r.settle(x, broker.Ack)
			jobs = append(jobs, j)
		}
	}
	if len(jobs) > 0 {
		r.pool.log.Info("removed scheduled jobs at an operator's request", "jobs", len(jobs))
	}
	return jobs
}

// countScheduled counts the scheduled jobs by the queue in which they run.
func (s *System) countScheduled() map[string]int {
	counts := map[string]int{}
	for _, p := range s.pools.all() {
		if n := p.scheduled.count.Load(); n > 0 {
			counts[nextQueue(p)] += int(n)
		}
	}
	return counts
}

// askRouters sends a scheduledRequest to the pools with scheduled jobs, and blocks until they have replied.
func (s *System) askRouters(ctx context.Context, remove map[string]bool) (all []scheduledJob, err error) {
	ctx, cancel := context.WithTimeout(ctx, scheduledTimeout)
	defer cancel()
	for _, p := range s.pools.all() {
		if p.scheduled.count.Load() == 0 {
			continue
		}
		reply := make(chan []scheduledJob, 1)
		p.toRouter(&scheduledRequest{remove, reply})
		select {
		case jobs := <-reply:
			all = append(all, jobs...)
		case <-ctx.Done():
			return all, fmt.Errorf("the pool %s has not answered: %w", p.Name, ctx.Err())
		}
	}
	return all, nil
}

// listScheduled returns a page of jobs, the earliest first. Of the filters, it applies only the queues.
func (s *System) listScheduled(ctx context.Context, q *durable.BacklogQuery) (page durable.BacklogListing, err error) {
	jobs, err := s.askRouters(ctx, nil)
	jobs = slices.DeleteFunc(jobs, func(j scheduledJob) bool {
		otherQueue := len(q.Queues) > 0 && !slices.Contains(q.Queues, j.queue)
		return otherQueue || j.compare(q.After) <= 0 || !q.After.Includes(j.since)
	})
	slices.SortFunc(jobs, func(a, b scheduledJob) int { return a.compare(b.cursor()) })
	size := 0
	for i, j := range jobs {
		if i == durable.BacklogBatch || size > maxListedBytes {
			page.Next = new(jobs[i-1].cursor())
			page.Next.End = q.After.End
			break
		}
		listed := durable.ListedJob{Key: j.key, Queue: j.queue, Due: j.due}
		listed.Encoded, _ = dlq.Encode(j.message) // otherwise the command shows a damaged message
		shortenListed(&listed, "")                // the kind of a Dramatiq job is in its body
		size += len(listed.Encoded)
		page.Jobs = append(page.Jobs, listed)
	}
	return page, err
}

func (j *scheduledJob) cursor() durable.BacklogCursor {
	return durable.BacklogCursor{Due: j.due.UnixMilli(), Key: j.key}
}

func (j *scheduledJob) compare(c durable.BacklogCursor) int {
	return cmp.Or(cmp.Compare(j.due.UnixMilli(), c.Due), cmp.Compare(j.key, c.Key))
}

// deleteScheduled deletes those of the jobs that are not due yet, and returns their keys.
func (s *System) deleteScheduled(ctx context.Context, keys []string) (deleted []string, err error) {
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

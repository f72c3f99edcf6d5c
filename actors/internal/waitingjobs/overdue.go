package waitingjobs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file counts the suspended jobs, and warns about those that do not continue after their wait.

const (
	// Counting reads an index entry for each suspended job, so it becomes rarer as their number grows.
	countEvery        = 2 * time.Second
	countPausePerJob  = 500 * time.Microsecond
	countAtLeastEvery = time.Minute

	overdueAfter = 30 * time.Second
)

// Watch keeps the store's counts of suspended jobs and the warnings up to date. It blocks until ctx ends.
func (r *Resumer) Watch(ctx context.Context) {
	stuck := map[string]stuckJob{}
	idle := unconsumed{queues: map[string]time.Time{}}
	for ctx.Err() == nil {
		if r.instance.StoreUsable() && r.store.CountSuspended(ctx) == nil {
			stuck = stillDue(stuck, r.store.Suspended(), time.Now())
			idle.update(ctx, r)
			r.warn(stuck, idle.warnings(time.Now()), time.Now())
		}
		select {
		case <-time.After(untilCount(r.store.UntilPoll, countPause(r.store.Suspended()), suspendedCountShift)):
		case <-ctx.Done():
		}
	}
}

func countPause(counts map[string]jobstore.SuspendedJobs) time.Duration {
	var jobs int64
	for _, c := range counts {
		jobs += c.Sleep + c.Signal + c.Gather
	}
	return min(max(countEvery, time.Duration(jobs)*countPausePerJob), countAtLeastEvery)
}

// stuckJob is the job of a queue that has been due for the longest.
type stuckJob struct {
	due  time.Time
	seen time.Time // since when this instance has seen it in that place
}

// stillDue returns the oldest due job of each queue. While a backlog of due jobs is being published, for
// example after all instances were stopped, the oldest one keeps changing.
func stillDue(before map[string]stuckJob, counts map[string]jobstore.SuspendedJobs, now time.Time) map[string]stuckJob {
	after := map[string]stuckJob{}
	for queue, c := range counts {
		if old := before[queue]; c.Overdue > 0 && old.due.Equal(c.Oldest) {
			after[queue] = old
		} else if c.Overdue > 0 {
			after[queue] = stuckJob{c.Oldest, now}
		}
	}
	return after
}

// warn raises the warnings about stuck jobs, together with the others in all.
func (r *Resumer) warn(stuck map[string]stuckJob, all []supervisor.Warning, now time.Time) {
	for queue, j := range stuck {
		if now.Sub(j.seen) >= overdueAfter {
			all = append(all, supervisor.Warning{
				Kind: warning.JobsOverdue, Name: queue,
				Cause: fmt.Sprintf("A job that sleeps or waits was due at %s, and has not returned to the queue %s: %s.", j.due.Format(time.RFC3339), queue, r.cause(queue)),
				Remedy: "Check that the queue exists and that this user may publish to it. " +
					"The job is safe in the job store, and is tried again every 10 s.",
			})
		}
	}
	r.instance.LogWarnings(r.Warnings(), all)
	r.warnings.Store(&all)
}

// Warnings returns the warnings about suspended jobs that do not continue.
func (r *Resumer) Warnings() []supervisor.Warning {
	if all := r.warnings.Load(); all != nil {
		return *all
	}
	return nil
}

func (r *Resumer) cause(queue string) string {
	if err := r.broker.Accepts(); err != nil {
		return err.Error()
	}
	if problem, found := r.problems.Load(queue); found && problem != "" {
		return problem.(string)
	}
	return "the broker has not confirmed it"
}

// unconsumed finds the queues that have woken jobs and no consumer, as after a pool was renamed.
type unconsumed struct {
	// queues has those that need watching, each with the time since when it has had no consumer.
	queues map[string]time.Time
	woken  map[string]jobrecord.Woken
	readAt time.Time // when woken was read; zero until then
	pools  any       // Instance.PoolsVersion at that time
}

// queueCounter is implemented by a session that can count the messages and consumers of a queue.
type queueCounter interface {
	QueueCounts(ctx context.Context, queue string) (ready, consumers int, err error)
}

// update asks the broker about the queues that have no pool here. It rarely asks the store, which has to
// read all waiting jobs: when the pools change, and when a queue has had no consumer for a while.
func (u *unconsumed) update(ctx context.Context, r *Resumer) {
	counter, canCount := r.broker.Session().(queueCounter)
	if !canCount {
		return
	}
	poolsChanged := r.instance.PoolsVersion() != u.pools
	if poolsChanged && !u.read(ctx, r) {
		return
	}
	now := time.Now()
	r.foreign.Range(func(queue, _ any) bool {
		r.foreign.Delete(queue)
		u.watch(queue.(string), now)
		return true
	})
	overdue := false
	for queue, since := range u.queues {
		limited, cancel := context.WithTimeout(ctx, confirmWait)
		_, n, err := counter.QueueCounts(limited, queue)
		cancel()
		if n > 0 || r.instance.HasPool(queue) || errors.Is(err, broker.ErrForbidden) {
			delete(u.queues, queue)
		} else if err == nil || errors.Is(err, broker.ErrTopology) {
			overdue = overdue || now.Sub(since) >= overdueAfter
		} else { // nothing is known about its consumers
			u.queues[queue] = now
		}
	}
	if overdue && now.Sub(u.readAt) >= overdueAfter/3 {
		u.read(ctx, r)
	}
}

func (u *unconsumed) watch(queue string, now time.Time) {
	if _, watched := u.queues[queue]; !watched {
		u.queues[queue] = now
	}
}

// read watches exactly the queues that have woken jobs, and reports whether the store has answered.
func (u *unconsumed) read(ctx context.Context, r *Resumer) bool {
	pools := r.instance.PoolsVersion()
	woken, err := r.store.Woken(ctx)
	if err != nil {
		return false
	}
	u.woken = woken
	u.readAt = time.Now()
	u.pools = pools
	maps.DeleteFunc(u.queues, func(queue string, _ time.Time) bool { return woken[queue].Count == 0 })
	for queue := range woken {
		u.watch(queue, u.readAt)
	}
	return true
}

func (u *unconsumed) warnings(now time.Time) (all []supervisor.Warning) {
	for queue, since := range u.queues {
		if w := u.woken[queue]; w.Count > 0 && now.Sub(since) >= overdueAfter {
			all = append(all, supervisor.Warning{
				Kind: warning.JobsOverdue, Name: queue,
				Cause: fmt.Sprintf("The queue %s has no consumer, so the jobs that have returned to it after a wait do not continue: %d in all, such as %q.", queue, w.Count, w.ID),
				Remedy: fmt.Sprintf("Start a pool for that queue, or move its jobs with `magne-actors dlq replay %s --as-is --all --to QUEUE`. "+
					"They keep their steps. If a job's message is gone, use `magne-actors job cancel ID`.", queue),
			})
		}
	}
	return all
}

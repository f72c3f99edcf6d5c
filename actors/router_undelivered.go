package actors

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file warns about child jobs that reach no queue. Their parents succeed, so the pool would look healthy.

const (
	// unreachedLasts is how long the warning lasts if no later job is sent to the queue, and dead letters remain.
	unreachedLasts = 10 * time.Minute
	// maxUnreached is how many queues the warning names. The sender of a chain can name any number.
	maxUnreached = 5
)

// destination is where a child job goes. Delayed jobs can fail while others reach the same queue.
type destination struct {
	queue   string
	delayed bool
}

func destinationOf(j *job.Child) destination {
	_, delayed := delayqueue.Delayed(&j.Publication)
	return destination{j.Queue, delayed}
}

// unreachedQueue is a destination whose latest job has become a dead letter.
type unreachedQueue struct {
	destination
	warning supervisor.Warning
	at      time.Time
}

// unreachedQueues holds the latest such destinations of a pool. The router writes it, and any goroutine may read it.
type unreachedQueues struct {
	list    atomic.Pointer[[]unreachedQueue]
	stored  atomic.Pointer[time.Time] // when the broker last confirmed such a dead letter
	emptied atomic.Pointer[time.Time] // when the dead-letter queue was last seen empty; written by NoteEmptyQueue
}

// NoteEmptyQueue records that a queue had no messages at some moment after asked.
//
// It is for internal use, and may change in any release.
func (s *System) NoteEmptyQueue(queue string, asked time.Time) {
	for _, p := range s.pools.all() {
		if p.Queue.Dead != nil && p.Queue.Dead.Name == queue {
			p.outcomes.unreached.emptied.Store(&asked)
		}
	}
}

// noteStored records that the broker has confirmed the dead letter of a child job.
func (u *unreachedQueues) noteStored() {
	list := u.recent() // entries that have ended must not return with the new time
	u.list.Store(&list)
	u.stored.Store(new(time.Now()))
}

// isRemoved reports whether the dead letters of q have left the dead-letter queue.
func (u *unreachedQueues) isRemoved(q unreachedQueue) bool {
	stored := u.stored.Load()
	emptied := u.emptied.Load()
	return stored != nil && emptied != nil && !q.at.After(*stored) && emptied.After(*stored)
}

// recent returns a copy of the entries that have not ended.
func (u *unreachedQueues) recent() []unreachedQueue {
	list := u.list.Load()
	if list == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(*list), func(q unreachedQueue) bool { return time.Since(q.at) >= unreachedLasts || u.isRemoved(q) })
}

// noteFailure raises or prolongs the warning about the destination of j.
func (u *unreachedQueues) noteFailure(p *pool, j *job.Child, err error) {
	w := undeliveredWarning(p, j.Queue, err)
	latest := unreachedQueue{destinationOf(j), w, time.Now()}
	list := u.recent()
	if i := slices.IndexFunc(list, func(q unreachedQueue) bool { return q.destination == latest.destination }); i >= 0 {
		list[i] = latest
	} else {
		list = append(list, latest)
		p.log.Warn("warning raised", "kind", w.Kind, "name", w.Name, "cause", w.Cause, "remedy", w.Remedy)
	}
	list = list[max(0, len(list)-maxUnreached):]
	u.list.Store(&list)
}

// noteSuccess ends the warning about the destination of j.
func (u *unreachedQueues) noteSuccess(j *job.Child) {
	if list := u.list.Load(); list == nil || len(*list) == 0 {
		return
	}
	reached := destinationOf(j)
	list := slices.DeleteFunc(u.recent(), func(q unreachedQueue) bool { return q.destination == reached })
	u.list.Store(&list)
}

// inspect adds the warnings to the router's node.
func (u *unreachedQueues) inspect(n *supervisor.Node) {
	for _, q := range u.recent() {
		n.Warnings = append(n.Warnings, q.warning)
	}
}

func undeliveredWarning(p *pool, queue string, err error) supervisor.Warning {
	remedy := "Create the missing queues, or give the broker user permission to publish to them."
	if !p.maySendTo(queue) {
		remedy = fmt.Sprintf("Add a pool for the queue %q, or name it in send_to of the pool %s if another instance consumes it.", queue, p.Name)
	}
	return supervisor.Warning{
		Kind: warning.JobsUndelivered, Name: p.Name,
		Cause:  fmt.Sprintf("Jobs that its tasks sent to the queue %q have become dead letters: %s.", queue, errorText(err)),
		Remedy: fmt.Sprintf("%s `magne-actors dlq replay %s --reason undelivered` sends the jobs again.", remedy, p.Queue.Name),
	}
}

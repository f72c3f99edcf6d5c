package actors

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
)

// sequel is what must be with the broker before the message of a task that has succeeded is
// acked: the jobs that it has sent, and the next step of its chain. They go the way of copies.
// As a part of the verdict it outlives a lost connection, so that the task need not run again.
// It belongs to the router.
type sequel struct {
	jobs   []sentJob   // those that the broker does not have yet
	result *result     // for the caller, who is answered after them
	goesOn bool        // the chain does, and a later step answers
	broken *job.Reply // it cannot: this is the answer
}

// sentJob is a job on its way to its queue, or to the dead letters of the pool that has sent it.
type sentJob struct {
	broker.Publication
	queue string
	dead  bool
}

// publications are the outbox's own, since that changes the route of what is delayed.
func (s *sequel) publications() []*broker.Publication {
	all := make([]*broker.Publication, len(s.jobs))
	for i := range s.jobs {
		all[i] = new(s.jobs[i].Publication)
	}
	return all
}

// beginSequel publishes the jobs of a task. Whoever may publish a chain or write a worker is not
// thereby allowed all queues that this instance may write to.
func (c *copies) beginSequel(x *run) {
	for i := range x.verdict.sequel.jobs {
		j := &x.verdict.sequel.jobs[i]
		if !j.dead && c.pool.pools.reader(j.queue) == nil && !matches(c.pool.SendTo, j.queue) {
			c.undelivered(x, j, fmt.Errorf("no pool of this instance has the queue %q, and send_to of the pool %q does not name it", j.queue, c.pool.Name))
		}
	}
	c.publish(x)
}

// undelivered makes a dead letter of a job, which a replay brings to its queue. The task stays
// done: to run it again would repeat its work and its other jobs.
func (c *copies) undelivered(x *run, j *sentJob, err error) {
	c.pool.log.Warn("dead-lettering a job that a task has sent", c.pool.named(x,
		"queue", c.pool.Queue.Dead.Name, "reason", reasonUndelivered, "job", j.Type, "job_id", j.MessageID, "err", err)...)
	v := verdict{reason: reasonUndelivered, err: err}
	j.Publication, j.dead = *deadLetter(&broker.Delivery{Properties: j.Properties, Body: j.Body}, c.pool, &v, time.Now()), true
	j.Headers[headerQueue] = j.queue
	c.pool.counters.undelivered.Add(1)
	if j.ReplyTo != "" {
		x.verdict.sequel.broken = &job.Reply{ID: j.MessageID, State: job.Failed, Error: failureOf(&v)}
	}
}

// refusedJobs is called with an error or nil for each job. Only those with an error are published
// again: else one full queue would fill all others with duplicates.
func (c *copies) refusedJobs(x *run, errs []error) {
	s := x.verdict.sequel
	var left []sentJob
	var later error // why some have to wait
	var waits broker.Publication
	for i, err := range errs {
		switch j := &s.jobs[i]; {
		case err == nil:
			c.confirmedJobs(s.jobs[i : i+1])
			continue
		case errors.Is(err, broker.ErrInvalid):
			x.verdict = unsent(x.verdict.attempt, fmt.Errorf("the job %q: %w", j.Type, err))
			c.begin(x)
			return
		case !j.dead && hasNoWay(err) && (x.tries >= declareTries || c.pool.pools.reader(j.queue) == nil):
			c.undelivered(x, j, fmt.Errorf("the queue %q is not there, or not for this user: %w", j.queue, err))
		default:
			later, waits = fmt.Errorf("the job %q for the queue %q: %w", j.Type, j.queue, err), j.Publication
		}
		left = append(left, s.jobs[i])
	}
	if s.jobs = left; later != nil {
		c.tryLater(x, &waits, later)
	} else {
		c.publish(x)
	}
}

// declareTries is how often a job waits for a queue that a pool of this instance is about to declare.
const declareTries = 3

func hasNoWay(err error) bool {
	return slices.ContainsFunc([]error{broker.ErrUnroutable, broker.ErrTopology, broker.ErrForbidden}, func(is error) bool { return errors.Is(err, is) })
}

func (c *copies) confirmedJobs(jobs []sentJob) {
	for i := range jobs {
		if !jobs[i].dead {
			c.pool.counters.sent.Add(1)
		}
	}
}

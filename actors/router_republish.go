package actors

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/job"
)

// republisher publishes retries, dead letters and child jobs, and handles the delay before a
// retry. Only the router uses it. The router acks a delivery once the broker has confirmed these
// messages. Until then the delivery stays unsettled, however often publishing fails.
type republisher struct {
	pool     *pool
	ledger   *ledger
	tell     func(message any) // sends to the router
	draining bool              // the pool is shutting down, so retries no longer wait in this process
	pending  map[*run]bool     // not nil once the router is stopping: the runs that still await a confirm
}

// prepare builds what the verdict of x publishes, and reports whether a delay in this process comes
// first.
func (c *republisher) prepare(x *run) (delay bool) {
	switch v, e := x.verdict, x.end; {
	case v.followUps != nil:
		c.checkFollowUps(x)
	case v.action == retryIt:
		e.outgoing = nextAttempt(x.message, c.pool, v, time.Now())
		return c.placeRetry(x) == inProcess
	case v.rejection == rejectOnly:
		c.pool.log.Info("rejecting a message, for the queue's dead-letter exchange", v.attrs(c.pool.logAttrs(x)...)...)
	case v.action == deadLetterIt:
		c.pool.log.Log(context.Background(), v.logLevel(slog.LevelWarn), "dead-lettering a message", v.attrs(c.pool.logAttrs(x,
			"queue", c.pool.Queue.Dead.Name, "reason", v.reason, "attempt", v.attempt)...)...)
		e.outgoing, e.hook = deadLetter(x.message, c.pool, v, time.Now()), c.pool.failureHook(x)
	}
	return false
}

// placeRetry decides where a retry waits: in the router or in the broker's delay queues. While it waits
// in the router its delivery stays unsettled, so the broker still has the message if this process dies.
func (c *republisher) placeRetry(x *run) place {
	v, policy, now := *x.verdict, c.pool.policyFor(x), time.Now()
	s := situation{
		wait: v.after, hold: policy.Hold, delay: policy.Delay, draining: c.draining,
		// With a high watermark below ten, even one held retry would block too many other jobs.
		held: c.ledger.count[onHold], room: c.holdable(x),
		// Burst mode ends when the queue is empty, and would miss messages in the delay queues.
		usable: c.pool.burst == nil && c.pool.delays.usable(now),
	}
	where := s.place()
	if where == inProcess {
		v.after = policy.inMemory(v.after)
	} else if where == onBroker && v.err != nil {
		v.after = delayqueue.RetryDelay(v.after)
	}
	if where != nowhere {
		c.pool.outcomes.noteDelay(&v, where == onBroker, now)
	}
	if v.err != nil {
		c.pool.log.Log(context.Background(), v.logLevel(slog.LevelInfo), "attempt failed",
			v.attrs(c.pool.logAttrs(x, "attempt", v.attempt, "retry_in", v.after, "on_broker", where == onBroker)...)...)
	} else {
		c.pool.log.Debug("the task is deferred", c.pool.logAttrs(x, "in", v.after, "on_broker", where == onBroker)...)
	}
	if x.end.after, x.end.delayed = v.after, where == onBroker; x.end.delayed {
		routeDelayed(x.end.outgoing, v.after, nextQueue(c.pool), now)
	}
	return where
}

// holdable returns how many retries may wait in the router, or 0 if x must not wait there. A message
// that was acked early is safe only on the broker. A job that fair queuing defers would free no room
// by waiting here.
func (c *republisher) holdable(x *run) int {
	if x.early || x.verdict.reason == reasonTurn {
		return 0
	}
	return c.pool.limits.Load().high / 10
}

// wait moves x to the given stage until its delay or backoff is over. A retry that waits for its next
// attempt is on hold, also if the delay queues have refused it.
func (c *republisher) wait(x *run, at stage) {
	if x.end.Delay {
		at = onHold
	}
	c.move(x, at)
	x.end.timer = time.AfterFunc(x.end.after, func() { c.tell(&publishDue{x}) })
}

func (c *republisher) move(x *run, to stage) {
	c.ledger.move(x, to)
	c.pool.unconfirmed.set(c.ledger.count[publishing])
}

// publish sends the reply of x if it has one, and otherwise its follow-up jobs, retry or dead letter.
func (c *republisher) publish(x *run) {
	if c.move(x, publishing); c.pending != nil {
		return
	}
	e := x.end
	m := &publish{pool: c.pool, run: x, tries: e.tries, asked: time.Now()}
	switch {
	case e.reply != nil:
		m.what, m.reply = []*broker.Publication{e.reply}, true
	case e.outgoing != nil: // a copy, because a redelivery may change its own while this one is being sent
		m.what, m.delayed = []*broker.Publication{new(*e.outgoing)}, e.delayed
		m.what[0].Headers = maps.Clone(e.outgoing.Headers)
	default:
		m.what, m.declareDelays = e.followUps.publications(), c.pool.Queue.Declare == broker.DeclareCreate
	}
	if !x.early && !m.reply && !e.Claimed { // during an alarm, a reply outlasts its delivery
		m.consumer = x.deliveries[0].from.consumer
	}
	c.pool.send(c.pool.broker, m)
}

// refused handles a failed attempt to publish the retry or dead letter of x, and sets the backoff.
func (c *republisher) refused(x *run, err error) {
	e := x.end
	switch {
	case e.delayed && cannotDelay(err):
		c.undelayed(x, err)
	case errors.Is(err, broker.ErrInvalid) && !errors.Is(err, broker.ErrTooLarge) && (shorten(e.outgoing) || strip(e.outgoing)):
		c.pool.log.Warn("the broker refused a retry or dead letter, publishing it with fewer headers", c.pool.logAttrs(x, "err", err)...)
		e.after = 0
	default:
		c.tryLater(x, e.outgoing, err)
	}
}

func (c *republisher) tryLater(x *run, p *broker.Publication, err error) {
	e := x.end
	e.tries++
	if errors.Is(err, broker.ErrUnroutable) {
		c.pool.send(c.pool.broker, &redeclare{c.pool, p.Exchange == "" && p.RoutingKey == c.pool.Queue.Name})
	}
	e.after = republishBackoff.Delay(e.tries, 0.5)
	c.pool.setProblem(err)
	attrs := c.pool.logAttrs(x, "exchange", p.Exchange, "routing_key", p.RoutingKey, "err", err, "retry_in", e.after)
	if e.outgoing == nil {
		c.pool.log.Error("cannot publish a job that the task has sent, keeping its message", attrs...)
	} else {
		c.pool.log.Error("cannot publish a retry or dead letter, keeping the original message unacknowledged", attrs...)
	}
}

// undelayed handles a retry that the delay queues did not accept. They may have been deleted, so it
// first tries to declare them again. If that fails, the retry waits in this process, unless the
// policy is DelayDurable.
func (c *republisher) undelayed(x *run, err error) {
	d, e := &c.pool.delays, x.end
	_, refused := errors.AsType[*delayQueueError](err)
	if c.pool.Queue.Declare == broker.DeclareCreate {
		c.pool.delayQueues.incomplete.Store(true)
		c.pool.delayQueues.declared.Store(false)
		d.exits.Store(false)
		if !refused && e.tries == 0 {
			e.tries, e.after = 1, 0
			return
		}
	}
	what := fmt.Errorf("%w: messages cannot wait on the broker before they are tried again; %s", err, remedy(err))
	policy := c.pool.policyOf(x)
	if policy.Delay == DelayDurable {
		c.tryLater(x, e.outgoing, what)
		return
	}
	if d.pause.Swap(&delayPause{time.Now().Add(pauseTime), what}) == nil {
		c.pool.log.Warn("retries wait in this process, with their deliveries unsettled", "queue", c.pool.Queue.Name, "err", what)
	}
	c.pool.setProblem(what)
	routeDirect(e.outgoing, nextQueue(c.pool), x.message.Expiration)
	if e.delayed, e.Delay, e.after = false, true, policy.inMemory(x.verdict.after); c.draining {
		e.after = 0
	}
}

// confirmed records that the broker has confirmed a message. It clears the pool's publishing error,
// and the error about the delay queues if the message went there.
func (c *republisher) confirmed(x *run) {
	d := &c.pool.delays
	if x.end.delayed && d.pause.Swap(nil) != nil {
		c.pool.log.Info("retries wait on the broker again", "queue", c.pool.Queue.Name)
	}
	c.confirmedJobs(x.end.followUps.jobs)
	c.pool.unconfirmed.touch()
	c.pool.problem.Store(nil)
	if pause := d.pause.Load(); pause != nil {
		c.pool.setProblem(pause.why)
	}
}

// stop starts no more publications, and records those that still await a confirm. If the router ended
// between the confirm of a retry and the ack of its original, both would exist and the task would run
// twice.
func (c *republisher) stop() {
	c.pending = map[*run]bool{}
	c.ledger.each(func(x *run) {
		if x.stage == publishing && x.end.timer == nil {
			c.pending[x] = true
		}
	})
}

// stopped reports whether a stopping router has no confirm left to wait for. A run that has left the
// ledger was lost with its consumer, and gets no confirm.
func (c *republisher) stopped() bool {
	for x := range c.pending {
		if !c.ledger.has(x) {
			delete(c.pending, x)
		}
	}
	return c.pending != nil && len(c.pending) == 0
}

// unconfirmedCount counts a pool's retries and dead letters that the broker has not confirmed. Only
// the router writes it.
type unconfirmedCount struct {
	open  atomic.Int64
	moved atomic.Pointer[time.Time] // time of the last confirm, or when the count rose from zero
}

// set stores the current count.
func (c *unconfirmedCount) set(n int) {
	if c.open.Swap(int64(n)) == 0 && n > 0 {
		c.touch()
	}
}

func (c *unconfirmedCount) touch() {
	now := time.Now()
	c.moved.Store(&now)
}

// read returns the count, and the time since which nothing has been confirmed.
func (c *unconfirmedCount) read() (n int64, since time.Time) {
	if n = c.open.Load(); n == 0 {
		return 0, time.Time{}
	}
	if at := c.moved.Load(); at != nil { // nil briefly while set stores the first count
		since = *at
	}
	return n, since
}

// followUps holds the jobs that a successful task sent, and the next step of its chain. The broker
// must confirm them before the task's message is acked. They outlive a lost connection, so the task
// need not run again.
type followUps struct {
	jobs      []childJob // jobs that the broker has not confirmed yet
	continues bool       // the chain continues, and a later step sends the reply
	next      string     // the id of the chain's next step
	broken    *job.Reply // the reply to send if the chain's next step cannot be delivered
}

// childJob is a job that a task has sent. If dead is set, it goes to the sending pool's dead-letter
// queue instead of its own queue.
type childJob struct {
	broker.Publication
	queue string
	dead  bool
}

// publications returns copies of the jobs, because the send queue modifies the routing of delayed
// messages.
func (s *followUps) publications() []*broker.Publication {
	all := make([]*broker.Publication, len(s.jobs))
	for i := range s.jobs {
		all[i] = new(s.jobs[i].Publication)
	}
	return all
}

// checkFollowUps checks the queues of a task's jobs against Pool.SendTo, so that a publisher of a chain
// or the author of a worker cannot reach every queue that this instance may write to.
func (c *republisher) checkFollowUps(x *run) {
	s := &x.end.followUps
	s.jobs = slices.Clone(s.jobs)
	for i := range s.jobs {
		j := &s.jobs[i]
		if !j.dead && c.pool.pools.reader(j.queue) == nil && !matches(c.pool.SendTo, j.queue) {
			c.undelivered(x, j, fmt.Errorf("no pool of this instance has the queue %q, and send_to of the pool %q does not name it", j.queue, c.pool.Name))
		}
	}
}

// undelivered turns a child job into a dead letter, which a replay sends to the job's queue. The
// parent task still counts as successful: running it again would repeat its work and its other jobs.
func (c *republisher) undelivered(x *run, j *childJob, err error) {
	c.pool.log.Warn("dead-lettering a job that a task has sent", c.pool.logAttrs(x,
		"queue", c.pool.Queue.Dead.Name, "reason", reasonUndelivered, "job", j.Type, "job_id", j.MessageID, "err", err)...)
	v := verdict{reason: reasonUndelivered, err: err}
	j.Publication, j.dead = *deadLetter(&broker.Delivery{Properties: j.Properties, Body: j.Body}, c.pool, &v, time.Now()), true
	j.Headers[job.HeaderQueue] = j.queue
	c.pool.counters.undelivered.Add(1)
	if c.pool.Store && j.MessageID == x.end.followUps.next {
		c.pool.recordBrokenChain(j, failureOf(&v))
	}
	if j.ReplyTo != "" {
		x.end.followUps.broken = &job.Reply{ID: j.MessageID, State: job.Failed, Error: failureOf(&v)}
	}
}

// refusedJobs handles a partly failed publication; errs has an entry for each job. Only the failed
// jobs are published again. Otherwise one full queue would fill the other queues with duplicates. It
// returns an error if a job can never be published.
func (c *republisher) refusedJobs(x *run, errs []error) error {
	s := &x.end.followUps
	var left []childJob
	var later error // why some jobs must be retried later
	var waits broker.Publication
	for i, err := range errs {
		switch j := &s.jobs[i]; {
		case err == nil:
			c.confirmedJobs(s.jobs[i : i+1])
			continue
		case errors.Is(err, broker.ErrInvalid):
			return fmt.Errorf("the job %q: %w", j.Type, err)
		case !j.dead && isUndeliverable(err) && (x.end.tries >= declareTries || c.pool.pools.reader(j.queue) == nil):
			c.undelivered(x, j, fmt.Errorf("the queue %q does not exist, or this user may not publish to it: %w", j.queue, err))
		default:
			later, waits = fmt.Errorf("the job %q for the queue %q: %w", j.Type, j.queue, err), j.Publication
		}
		left = append(left, s.jobs[i])
	}
	if s.jobs, x.end.after = left, 0; later != nil {
		c.tryLater(x, &waits, later)
	}
	return nil
}

// declareTries is how often an unroutable job is retried when a pool of this instance is about to
// declare its queue.
const declareTries = 3

func isUndeliverable(err error) bool {
	return slices.ContainsFunc([]error{broker.ErrUnroutable, broker.ErrTopology, broker.ErrForbidden}, func(is error) bool { return errors.Is(err, is) })
}

func (c *republisher) confirmedJobs(jobs []childJob) {
	for i := range jobs {
		if !jobs[i].dead {
			c.pool.counters.sent.Add(1)
		}
	}
}

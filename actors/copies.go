package actors

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/ladder"
)

// copies has the broker take the copies of messages that are retries and dead letters, and
// spends the wait before a retry. It belongs to the router, which acks a delivery when the
// broker has its copy; until then it stays unsettled, however often the publication fails.
// The jobs that a task has sent, and the reply to a call, are published the same way.
type copies struct {
	pool       *pool
	ledger     *ledger
	tell       func(message any)  // sends to the router
	draining   bool               // no retry waits here any more
	unanswered map[*run]bool      // not nil: none is published any more, and these are waited for
	refusals   map[string]refusal // by reply queue
}

// begin publishes what a verdict asks for.
func (c *copies) begin(x *run) {
	v := &x.verdict
	if v.reply != nil {
		c.publish(x)
		return
	}
	if v.sequel != nil {
		c.beginSequel(x)
		return
	}
	if v.reason == reasonReturned {
		c.republishReturned(x)
		return
	}
	if v.action == retryIt {
		x.outgoing = nextAttempt(x.message, c.pool, v, time.Now())
		c.hold(x)
		return
	}
	c.pool.log.Warn("dead-lettering a message", v.attrs(c.pool.named(x,
		"queue", c.pool.Queue.Dead.Name, "reason", v.reason, "attempt", v.attempt)...)...)
	x.outgoing = deadLetter(x.message, c.pool, v, time.Now())
	c.publish(x)
}

// hold spends the wait before the next run of a message that has its copy. In the router the
// delivery stays unsettled: if this process dies the broker has it still.
func (c *copies) hold(x *run) {
	v, policy, now := &x.verdict, c.pool.policyOf(x), time.Now()
	s := situation{
		wait: v.after, hold: policy.Hold, delay: policy.Delay, draining: c.draining,
		// Below ten deliveries even one on hold would keep too many others waiting.
		held: c.ledger.count[onHold], room: c.holdable(x),
		// A burst ends when the queue is empty, and what is on the ladder is in no queue.
		usable: c.pool.burst == nil && c.pool.delays.usable(now),
	}
	where := s.place()
	if where == inProcess {
		v.after = policy.inMemory(v.after)
	} else if where == onBroker && v.err != nil {
		v.after = ladder.RetryDelay(v.after)
	}
	if where != nowhere {
		c.pool.outcomes.noteDelay(v, where == onBroker, now)
	}
	if v.err != nil {
		c.pool.log.Info("attempt failed", v.attrs(c.pool.named(x, "attempt", v.attempt, "retry_in", v.after, "on_broker", where == onBroker)...)...)
	} else {
		c.pool.log.Debug("the task is to begin later", c.pool.named(x, "in", v.after, "on_broker", where == onBroker)...)
	}
	switch where {
	case inProcess:
		c.wait(x, onHold, v.after)
		return
	case onBroker:
		x.delayed = true
		onLadder(x.outgoing, v.after, nextQueue(c.pool), now)
	case nowhere:
	}
	c.publish(x)
}

// holdable is how many runs may wait in the router for it to take x as well. One whose message
// is acked already is safe on the broker only, and one that makes room for others would not.
func (c *copies) holdable(x *run) int {
	if x.early || x.verdict.reason == reasonTurn {
		return 0
	}
	return c.pool.limits.Load().high / 10
}

// wait publishes the copy later.
func (c *copies) wait(x *run, at stage, wait time.Duration) {
	c.move(x, at)
	x.timer = time.AfterFunc(wait, func() { c.tell(&publishDue{x}) })
}

func (c *copies) move(x *run, to stage) {
	c.ledger.move(x, to)
	c.pool.openCopies.set(c.ledger.count[publishing])
}

func (c *copies) publish(x *run) {
	c.move(x, publishing)
	x.timer = nil
	if c.unanswered == nil {
		m := &publish{pool: c.pool, run: x, what: []*broker.Publication{x.outgoing}, asked: time.Now()}
		if reply := x.verdict.reply; reply != nil {
			m.what[0], m.reply = reply, true
		} else if s := x.verdict.sequel; s != nil {
			m.what, m.pave = s.publications(), c.pool.Queue.Declare == broker.DeclareCreate
		}
		if !x.early {
			m.consumer = x.deliveries[0].from.consumer
		}
		c.pool.send(c.pool.broker, m)
	}
}

// refused is called with the error of a publication.
func (c *copies) refused(x *run, err error) {
	switch {
	case x.verdict.reply != nil:
		x.tries++
		c.wait(x, publishing, replyBackoff.Delay(x.tries, 0.5))
	case x.delayed && cannotDelay(err):
		c.undelayed(x, err)
	case errors.Is(err, broker.ErrInvalid) && !errors.Is(err, broker.ErrTooLarge) && (shorten(x.outgoing) || strip(x.outgoing)):
		c.pool.log.Warn("the copy of a message is published with fewer headers", c.pool.named(x, "err", err)...)
		c.publish(x)
	default:
		c.tryLater(x, x.outgoing, err)
	}
}

func (c *copies) tryLater(x *run, p *broker.Publication, err error) {
	x.tries++
	if errors.Is(err, broker.ErrUnroutable) {
		c.pool.send(c.pool.broker, &redeclare{c.pool, p.Exchange == "" && p.RoutingKey == c.pool.Queue.Name})
	}
	wait := republishBackoff.Delay(x.tries, 0.5)
	c.pool.setProblem(err)
	attrs := c.pool.named(x, "exchange", p.Exchange, "routing_key", p.RoutingKey, "err", err, "retry_in", wait)
	if x.verdict.sequel != nil {
		c.pool.log.Error("cannot publish a job that the task has sent, keeping its message", attrs...)
	} else {
		c.pool.log.Error("cannot publish a copy of the message, keeping the original", attrs...)
	}
	c.wait(x, publishing, wait)
}

// undelayed handles a copy that the ladder did not take. Perhaps it was there once:
// then it is made again. Else the wait is spent here, unless the policy insists.
func (c *copies) undelayed(x *run, err error) {
	d := &c.pool.delays
	_, refused := errors.AsType[*ladderError](err)
	if c.pool.Queue.Declare == broker.DeclareCreate {
		c.pool.ladder.declared.Store(false)
		d.exits.Store(false)
		if !refused && x.tries == 0 {
			x.tries++
			c.publish(x)
			return
		}
	}
	what := fmt.Errorf("%w: messages cannot wait on the broker before they are tried again; %s", err, remedy(err))
	policy := c.pool.policyOf(x)
	if policy.Delay == DelayDurable {
		c.tryLater(x, x.outgoing, what)
		return
	}
	if d.pause.Swap(&ladderPause{time.Now().Add(pauseTime), what}) == nil {
		c.pool.log.Warn("retries wait in this process, with their deliveries unsettled", "queue", c.pool.Queue.Name, "err", what)
	}
	c.pool.setProblem(what)
	x.delayed = false
	offLadder(x.outgoing, nextQueue(c.pool), x.message.Expiration)
	x.verdict.after = policy.inMemory(x.verdict.after)
	if c.draining {
		c.publish(x)
		return
	}
	c.wait(x, onHold, x.verdict.after)
}

// confirmed notes that the broker has taken a copy: what was wrong with publishing is
// over, and with the ladder, if it went there.
func (c *copies) confirmed(x *run) {
	d := &c.pool.delays
	if x.delayed && d.pause.Swap(nil) != nil {
		c.pool.log.Info("retries wait on the broker again", "queue", c.pool.Queue.Name)
	}
	if s := x.verdict.sequel; s != nil {
		c.confirmedJobs(s.jobs)
	}
	c.pool.openCopies.touch()
	c.pool.problem.Store(nil)
	if pause := d.pause.Load(); pause != nil {
		c.pool.setProblem(pause.why)
	}
}

// drain publishes at once what waits here: the attempt has been made and must be counted.
func (c *copies) drain() {
	c.draining = true
	c.ledger.each(func(x *run) {
		if x.stage == onHold {
			x.timer.Stop()
			c.publish(x)
		}
	})
}

// stop begins no more publications and waits for those under way. A router that ended
// between the confirm of a copy and the ack of its original would leave both, and the task
// would run twice.
func (c *copies) stop() {
	c.unanswered = map[*run]bool{}
	c.ledger.each(func(x *run) {
		if x.stage == publishing && x.timer == nil {
			c.unanswered[x] = true
		}
	})
}

// answered reports whether a router that stops need not wait any more. A run that is
// not in the ledger any more was lost with its consumer, and gets no answer.
func (c *copies) answered() bool {
	for x := range c.unanswered {
		if !c.ledger.has(x) {
			delete(c.unanswered, x)
		}
	}
	return c.unanswered != nil && len(c.unanswered) == 0
}

// copyCount counts, of one pool, the copies that become retries and dead letters and are
// not confirmed. The router alone writes.
type copyCount struct {
	open  atomic.Int64
	moved atomic.Pointer[time.Time] // when one was confirmed, or when the first of those that are open came
}

// set notes how many are open.
func (c *copyCount) set(n int) {
	if c.open.Swap(int64(n)) == 0 && n > 0 {
		c.touch()
	}
}

func (c *copyCount) touch() {
	now := time.Now()
	c.moved.Store(&now)
}

// read returns how many are open, and since when none of them was confirmed.
func (c *copyCount) read() (n int64, since time.Time) {
	if n = c.open.Load(); n == 0 {
		return 0, time.Time{}
	}
	if at := c.moved.Load(); at != nil { // not yet of the first
		since = *at
	}
	return n, since
}

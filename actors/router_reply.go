package actors

import (
	"cmp"
	"errors"
	"maps"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/completion"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/restart"
)

// This file sends the reply to a call, which is a message with the property reply_to. The reply is
// published last, after the dead letter or the follow-up jobs, and the call is acked when the broker
// has confirmed it. So the watermark slows down a pool that finishes calls faster than the broker
// takes their replies, and a crash before the confirm leaves the call in its queue. The exception is a
// broker that blocks publishers; see checkReplies.

// result is what a task has returned, or why that cannot be sent.
type result struct {
	raw     []byte
	missing string

	// If state is set, it and failure replace those of the task in the reply.
	state   string
	failure *job.Failure
}

// Return implements task.Return.
func (t *taskContext) Return(raw []byte, err error) {
	r := &result{raw: raw}
	if err != nil {
		r.missing = textOf(err)
	}
	t.result.Store(r)
}

// checkResult converts the result to JSON. It runs on the task's goroutine, because the result may be
// large.
func (t *taskContext) checkResult(limit int) {
	if r := t.result.Load(); r != nil && r.missing == "" && r.state == "" {
		t.Return(job.Result(r.raw, limit))
	}
}

// wantsReply reports whether a caller waits for a reply to x. Celery messages are excluded: they always
// name a reply queue, and only a Celery worker knows what to send there.
func (x *run) wantsReply() bool {
	return x.message.ReplyTo != "" && x.generation.pool.Codec.Name() != "celery"
}

// outcome returns the reply for the caller, or nil if a later step of the chain will send it.
func (e *jobCompletion) outcome() *job.Reply {
	v := e.disposition
	r := e.result
	if e.followUps.continues {
		return e.followUps.broken
	}
	a := &job.Reply{ID: e.id, State: job.Done}
	if v.action == deadLetterIt || v.err != nil {
		a.State = stateOf(v)
		a.Error = failureOf(v)
	} else if r != nil && r.state != "" {
		a.State = r.state
		a.Result = r.raw
		a.Error = r.failure
	} else if r != nil {
		a.Result = r.raw
		if r.missing != "" {
			a.Error = &job.Failure{Kind: job.KindResult, Message: r.missing}
		}
	}
	return a
}

func failureOf(v *disposition) *job.Failure {
	return &job.Failure{Kind: cmp.Or(v.kind, v.reason), Message: strings.TrimPrefix(errorText(v.err), v.kind+": "), Reason: v.reason}
}

// replyFor builds the reply message for x. It returns nil if there is no reply or it cannot be
// encoded.
func replyFor(x *run) *broker.Publication {
	d := x.message
	a := x.completion.outcome()
	if a == nil {
		return nil
	}
	body, err := a.Append(nil)
	if err != nil {
		return nil
	}
	p := &broker.Publication{RoutingKey: d.ReplyTo, Body: body}
	p.CorrelationID = cmp.Or(d.CorrelationID, x.completion.id)
	p.ContentType = "application/json"
	p.AppID = job.AppID
	p.Timestamp = time.Now().Truncate(time.Second)
	return p
}

// stateOf returns the state to report for a task that did not succeed.
func stateOf(v *disposition) string {
	switch v.reason {
	case reasonCancelled:
		return job.Cancelled
	case reasonExpired:
		return job.Expired
	case reasonDropped, reasonReplaced:
		return string(jobstore.Dropped)
	}
	return job.Failed
}

// replyPatience is how long a reply queue may refuse every reply before its replies are dropped.
// Without a limit, one caller that has stopped reading a bounded queue would stop the pool.
const replyPatience = time.Minute

// replyBackoff is the wait before a refused reply is published again.
var replyBackoff = restart.Backoff{Initial: 50 * time.Millisecond, Max: 2 * time.Second}

// directReplies is the prefix of the queue names of RabbitMQ's direct reply-to. RabbitMQ returns
// these messages as unroutable even when it has delivered them.
const directReplies = "amq.rabbitmq.reply-to."

// refusal is the period in which a reply queue has refused every reply.
type refusal struct{ first, last time.Time }

// maxLateReplies is how many replies of a pool may wait in memory after their calls were acked.
const maxLateReplies = 1000

var errTooManyReplies = errors.New("the broker blocks publishers, and too many replies are already waiting for it")

// replies is the router's state about the replies that are being published.
type replies struct {
	refusals map[string]refusal // by reply queue
	checking bool               // a replyCheckDue is scheduled
	blocked  bool               // at the last check, the broker had been blocking publishers for a while
	late     int                // unconfirmed replies whose calls have been acked
}

// replyCheckDue tells the router to check whether replies wait for a broker that blocks publishers.
type replyCheckDue struct{}

// reply publishes the reply to x, if it has one.
func (r *router) reply(x *run) {
	if x.completion.reply = replyFor(x); x.completion.reply != nil && r.replies.blocked && r.replies.late >= maxLateReplies {
		x.dropReply(errTooManyReplies)
	}
	if x.completion.reply == nil {
		r.tellCompletion(x, completion.Confirmed)
		return
	}
	r.republisher.publish(x)
	r.checkRepliesLater()
	if r.replies.blocked {
		r.ackBeforeReply(x)
	}
}

func (r *router) checkRepliesLater() {
	if !r.replies.checking {
		r.replies.checking = true
		time.AfterFunc(blockedEvery, func() { r.tell(&replyCheckDue{}) })
	}
}

// checkReplies acks the calls whose replies wait for a broker that blocks publishers. RabbitMQ relies
// on its consumers to end an alarm. The replies are still sent when the alarm ends.
func (r *router) checkReplies() {
	reason, since := r.pool.status.blocked()
	blocked := !since.IsZero() && time.Since(since) >= spoolAfter
	if blocked && !r.replies.blocked {
		r.pool.log.Warn("the broker blocks publishers: calls are acknowledged, and their replies wait in memory", "reason", reason, "at_most", maxLateReplies)
	}
	r.replies.checking = false
	r.replies.blocked = blocked
	if blocked {
		r.ledger.each(r.ackBeforeReply)
	}
	if blocked || r.ledger.count[publishing] > 0 {
		r.checkRepliesLater()
	}
}

func (r *router) ackBeforeReply(x *run) {
	if x.completion == nil || x.completion.Doing != completion.Reply {
		return
	}
	if ended := r.endLost(x); !ended {
		r.replies.late++
		r.tellCompletion(x, completion.Blocked)
	}
}

// onReplied takes the result of publishing the reply to x.
func (r *router) onReplied(m *published) {
	x := m.run
	e := m.run.completion
	err := m.err
	if e.reply == nil { // it was dropped at the end of the shutdown time
		return
	}
	late := !e.Reply
	queue := e.reply.RoutingKey
	if late {
		r.replies.late = max(r.replies.late-1, 0)
	}
	returnedDirectReply := errors.Is(err, broker.ErrUnroutable) && strings.HasPrefix(queue, directReplies)
	switch {
	case err == nil, returnedDirectReply:
		delete(r.replies.refusals, queue)
		r.pool.counters.answered.Add(1)
	case errors.Is(err, broker.ErrUnroutable):
		r.pool.log.Debug("dropping the reply to a call: its reply queue does not exist", r.pool.logAttrs(x, "reply_to", queue, "err", err)...)
		r.pool.counters.unanswered.Add(1)
	case late:
		x.dropReply(err)
	default:
		if ended := r.endLost(x); ended {
			return // the reply is sent when the call is delivered again
		}
		mayTryAgain := !isUndeliverable(err) && !errors.Is(err, broker.ErrInvalid) && !r.draining
		if mayTryAgain {
			if refusedFor := r.noteReplyRefused(queue, time.Now()); refusedFor < replyPatience {
				e.tries++
				e.after = replyBackoff.Delay(e.tries, 0.5)
				r.tellCompletion(x, completion.Refused)
				return
			}
		}
		x.dropReply(err)
	}
	r.pool.unconfirmed.touch()
	e.reply = nil
	e.Reply = false // also for a redelivery, if the delivery is lost
	r.advance(x, completion.Confirmed)
}

// noteReplyRefused records a refusal, and returns how long the queue has been refusing replies.
func (r *router) noteReplyRefused(queue string, now time.Time) time.Duration {
	all := r.replies.refusals
	period, known := all[queue]
	if !known || now.Sub(period.last) > replyPatience {
		maps.DeleteFunc(all, func(_ string, r refusal) bool { return now.Sub(r.last) > replyPatience })
		r.pool.log.Warn("the broker does not take replies for a queue: its calls stay unacknowledged while they are tried again",
			"reply_to", queue, "for_at_most", replyPatience)
		period.first = now
	}
	period.last = now
	all[queue] = period
	return now.Sub(period.first)
}

// dropReply gives up on the reply to x, although the caller may still be waiting for it.
func (x *run) dropReply(err error) {
	p := x.generation.pool
	reply := x.completion.reply
	p.log.Warn("dropping the reply to a call: check that the caller reads its reply queue, and that this user may publish to it",
		p.logAttrs(x, "reply_to", reply.RoutingKey, "correlation_id", reply.CorrelationID, "err", err)...)
	p.counters.unanswered.Add(1)
	x.completion.reply = nil
}

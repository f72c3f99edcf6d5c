package actors

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// This file turns a delivery into a task, or decides why it must not run.

// taskOf decodes the task of a run. If the task must not run now, it returns nil and sets v. Workers
// decode because a large body would block the router for milliseconds.
func taskOf(p *pool, x *run, v *disposition) *task.Message {
	d := x.message
	n := attemptOf(x.message)
	*v = unread(p, d, n)
	if v.isSet() {
		return nil
	}
	m, err := p.Codec.Decode(rawOf(p, d))
	if err != nil {
		*v = unreadable(p, err, n)
		return nil
	}
	if !p.decoded.Load() {
		p.decoded.Store(true)
	}
	m.Queue = p.Queue.Name
	m.Attempt = n
	m.Redelivered = mayHaveReturned(d)
	m.Lost = x.deaths
	m.Priority = d.Priority
	m.LastAttempt = n >= p.retryOf(m.Name).MaxAttempts
	if m.Expires.IsZero() {
		m.Expires, _ = job.Expires(d.Headers) // refuse has already checked the error
	} else if d.Headers[job.HeaderSuspended] != nil { // it has started in time
		m.Expires = time.Time{}
	} else {
		*v = expired(d, m.Expires, p.Codec.Name(), time.Now())
		if v.isSet() {
			return nil
		}
	}
	if p.Forward != "" && p.Mode == Process { // the application checks the message, and says when it is due
		return m
	}
	if m.NotBefore.IsZero() && p.Forward == "" {
		return m
	}
	if wait := time.Until(m.NotBefore); wait > 0 || p.Forward != "" {
		*v = notDue(m, n, wait)
		return nil
	}
	return m
}

// startRecorder is a codec whose Decode also records that the task starts.
type startRecorder interface {
	// Peek is like Decode, but records no start.
	Peek(r *task.Raw) (*task.Message, error)
	// Withdraw removes the record of a task that did not start after all.
	Withdraw(m *task.Message)
}

// withdrawUnstarted tells the codec if x has ended before a worker process started its task. Such a task is
// decoded again when it goes to the next worker.
func (p *pool) withdrawUnstarted(x *run) {
	m := x.task.Load()
	if m == nil || !x.waits.Load() {
		return
	}
	if c, ok := p.Codec.(startRecorder); ok {
		c.Withdraw(m)
	}
}

// unread returns the disposition for attempt n of a message that is rejected without decoding its body,
// or the zero disposition.
func unread(p *pool, d *broker.Delivery, n int) disposition {
	if len(d.Body) > p.maxBody() {
		err := fmt.Errorf("the body has %d bytes, and the pool's limit is %d (max_body)", len(d.Body), p.maxBody())
		return deadLetter(n, reasonOversize, err)
	}
	if why, ok := d.Headers[broker.HeaderDropped]; ok {
		return deadLetter(n, reasonDecode, fmt.Errorf("the headers could not be read: %v", why))
	}
	if len(d.Headers) == 0 { // nothing to check, so avoid the cost of reading the clock
		return disposition{}
	}
	now := time.Now()
	if wait := delayqueue.Early(d, now); wait > 0 {
		p.outcomes.early.Add(1)
		return disposition{action: retryIt, attempt: n, after: wait, uncounted: true}
	}
	if !p.Store && job.NeedsSteps(d.Headers) {
		return deadLetter(n, reasonUnsupported, errStepsNeedRecords)
	}
	return refuse(&p.Retry, d, now)
}

// unreadable returns the disposition for attempt n of a message that the codec could not decode.
func unreadable(p *pool, err error, n int) disposition {
	switch {
	case errors.Is(err, task.ErrOversize):
		return deadLetter(n, reasonOversize, err)
	case errors.Is(err, task.ErrForeign) && !p.decoded.Load():
		return disposition{action: reassignIt, attempt: n, err: err, crash: true}
	}
	return deadLetter(n, reasonDecode, err)
}

// rawOf converts a delivery to the input of a codec.
func rawOf(p *pool, d *broker.Delivery) *task.Raw {
	raw := job.Raw(d)
	raw.MaxBody = p.maxBody()
	if _, plain := p.Codec.(codec.JSON); p.Mode == Process && !plain { // JSON never passes them on
		raw.Properties = &task.Properties{
			CorrelationID: d.CorrelationID, ReplyTo: d.ReplyTo, Expiration: d.Expiration, AppID: d.AppID, Timestamp: d.Timestamp,
			Priority: d.Priority, Persistent: d.Persistent, Exchange: d.Exchange, RoutingKey: d.RoutingKey,
		}
	}
	return raw
}

// refuse returns the disposition for a message whose headers forbid running it, or the zero disposition.
//
// A message that needs a feature that this release lacks is deferred, so that a newer instance can
// receive it. After too many deferrals it becomes a dead letter, which can be replayed after the
// upgrade.
//
// An expired message is dropped, as its publisher asked. If an earlier attempt has failed, it becomes
// a dead letter instead, so that the failure stays visible.
func refuse(p *Retry, d *broker.Delivery, now time.Time) disposition {
	before := historyOf(d)
	needs, err := job.Needs(d.Headers)
	if err != nil {
		return deadLetter(before.attempt, reasonDecode, err)
	}
	if len(needs) > 0 {
		err = fmt.Errorf("the message needs %q (%s), which this release does not know: upgrade it", strings.Join(needs, " "), job.HeaderNeeds)
		v := disposition{attempt: before.attempt, err: err}.snooze(p, before, 0, rand.Float64())
		if v.action == deadLetterIt {
			v.deadLetter(reasonUnsupported)
		}
		return v
	}
	expires, err := job.Expires(d.Headers)
	if err != nil {
		return deadLetter(before.attempt, reasonDecode, err)
	}
	return expired(d, expires, job.HeaderExpires, now)
}

// expired returns the disposition for a message whose expiry time has passed, or the zero disposition. by
// names the header or format that set the time.
func expired(d *broker.Delivery, expires time.Time, by string, now time.Time) disposition {
	if expires.IsZero() || now.Before(expires) {
		return disposition{}
	}
	err := fmt.Errorf("it was to begin before %s (%s)", expires.Format(time.RFC3339), by)
	if last, ok := d.Headers[job.HeaderError].(string); ok {
		return deadLetter(attemptOf(d), reasonExpired, fmt.Errorf("%w; its last run: %s", err, last))
	}
	return disposition{action: ackIt, attempt: attemptOf(d), reason: reasonExpired, err: err}
}

// kindNotDue is the kind of a worker's retry reply for a message that names a later time.
const kindNotDue = "NotDue"

// notDue returns the disposition for attempt n of a job that is to start after wait.
func notDue(m *task.Message, n int, wait time.Duration) disposition {
	v := disposition{action: retryIt, attempt: n, after: wait, uncounted: true}
	v.hasETA = m.Published != nil
	return v
}

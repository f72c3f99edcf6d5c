package actors

import (
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/duecount"
	"github.com/magne-actors/magne-actors/internal/ladder"
	"github.com/magne-actors/magne-actors/supervisor"
)

// EventCrashed is the event of a worker process that ended unexpectedly and was replaced without
// a restart by its supervisor. Its ID is that of the worker.
const EventCrashed supervisor.EventType = "crashed"

// Outcomes describe how the attempts of a pool have ended since it started.
type Outcomes struct {
	Succeeded    int64
	SuccessTime  time.Duration // total duration of the successful attempts
	LongestTime  time.Duration // duration of the longest successful attempt
	Failed       int64         // attempts that ended with an error, a timeout or a crash
	FailedInARow int64         // failed attempts since the last success
	FailingSince time.Time     // when the first of FailedInARow ended
	LastError    string        // error of the last failed attempt
	Cancelled    int64         // attempts that an operator cancelled

	Crashes   int64  // worker crashes
	LastCrash string // description of the last crash
}

// outcomes collects Outcomes. Workers write cancelled and the crashes, the router writes the
// rest, and any goroutine may read.
type outcomes struct {
	succeeded, successTime, longestTime atomic.Int64
	failed, failedInARow, failingSince  atomic.Int64
	cancelled, crashes                  atomic.Int64
	lastError, lastCrash                atomic.Pointer[string]

	waits             durations        // how long jobs waited in the queue
	retries, deferred duecount.Counter // messages that wait in the delay queues
	heldRetries       duecount.Counter // retries that wait in this process, or that a worker has published
}

// ownRetry is a failed attempt whose retry the worker has published itself.
type ownRetry struct {
	err   error
	after time.Duration
}

// Retried implements process.RetryObserver.
func (t *taskContext) Retried(err error, after time.Duration) { t.retried.Store(&ownRetry{err, after}) }

// failure reports whether the attempt itself went wrong. A task that asked to run again later, or
// that was interrupted through no fault of its own, has not failed.
func (v *verdict) failure() bool {
	if v.action == deadLetterIt {
		return v.reason != reasonCancelled
	}
	return v.action == retryIt && v.err != nil && (!v.uncounted || v.deaths > 0)
}

// noteOutcome records the end of an attempt whose task has returned.
func (p *pool) noteOutcome(x *run) {
	o, v := &p.outcomes, &x.verdict
	if x.began.IsZero() { // it could not be decoded, has expired, or is not due
		if v.failure() {
			o.noteFailure(v.err)
		}
		return
	}
	if since := waitingSince(x.message); !since.IsZero() {
		wait := x.began.Sub(later(since, x.task.Load().NotBefore))
		if len(x.deliveries) > 0 {
			d := x.deliveries[0]
			wait = max(wait, x.began.Sub(d.from.opened)-d.arrived)
		}
		o.waits.add(max(wait, 0))
	}
	switch own := x.context.retried.Load(); {
	case own != nil:
		o.noteFailure(own.err)
		o.heldRetries.Add(x.ended, own.after) // it may not have reached the delay queues yet
	case v.action == ackIt:
		o.noteSuccess(x.ended.Sub(x.began))
	case v.failure():
		o.noteFailure(v.err)
		if p.Mode == Oneshot && v.deaths > 0 { // in this mode no slot reports crashes
			o.noteCrash(clip(v.err))
		}
	}
}

func (o *outcomes) noteSuccess(took time.Duration) {
	o.succeeded.Add(1)
	o.successTime.Add(int64(took))
	if int64(took) > o.longestTime.Load() {
		o.longestTime.Store(int64(took))
	}
	if o.failedInARow.Load() > 0 {
		o.failedInARow.Store(0)
	}
}

func (o *outcomes) noteFailure(err error) {
	if o.failedInARow.Load() == 0 {
		o.failingSince.Store(time.Now().UnixNano())
	}
	o.lastError.Store(new(clip(err)))
	o.failed.Add(1)
	o.failedInARow.Add(1)
}

func (o *outcomes) noteCrash(how string) {
	o.lastCrash.Store(&how)
	o.crashes.Add(1)
}

// noteDelay counts a message that is to wait before its next attempt or its turn. A job that was
// sent for later is not counted, because nothing is overdue about it.
func (o *outcomes) noteDelay(v *verdict, onBroker bool, now time.Time) {
	switch {
	case v.after <= 0:
	case v.reason == reasonTurn:
		o.deferred.Add(now, v.after)
	case v.err == nil:
	case onBroker:
		o.retries.Add(now, v.after)
	default:
		o.heldRetries.Add(now, v.after)
	}
}

// fill copies the statistics to s.
func (o *outcomes) fill(s *PoolStats, now time.Time) {
	s.Outcomes = Outcomes{
		Succeeded: o.succeeded.Load(), SuccessTime: time.Duration(o.successTime.Load()), LongestTime: time.Duration(o.longestTime.Load()),
		Failed: o.failed.Load(), FailedInARow: o.failedInARow.Load(), Cancelled: o.cancelled.Load(), Crashes: o.crashes.Load(),
	}
	if s.Outcomes.FailedInARow > 0 {
		s.Outcomes.FailingSince = time.Unix(0, o.failingSince.Load())
	}
	if text := o.lastError.Load(); text != nil {
		s.Outcomes.LastError = *text
	}
	if text := o.lastCrash.Load(); text != nil {
		s.Outcomes.LastCrash = *text
	}
	deferred, retries, held := o.deferred.Read(now), o.retries.Read(now), o.heldRetries.Read(now)
	s.Deferred, s.DeferredUntil = deferred.Count, deferred.Last
	s.Retrying, s.RetryingHere, s.NextRetry = retries.Count+held.Count, held.Count, retries.First
	if held.Count > 0 && (retries.Count == 0 || held.First.Before(retries.First)) {
		s.NextRetry = held.First
	}
	s.Waits = o.waits.read()
}

// waitingSince returns when a message became ready to run, or zero if the message does not say.
func waitingSince(d *broker.Delivery) (since time.Time) {
	if !d.Timestamp.IsZero() {
		since = d.Timestamp.Add(time.Second) // AMQP cuts off the fraction, and an idle pool must show no wait
	}
	if len(d.Headers) == 0 {
		return since
	}
	if ms, ok := d.Headers["timestamp_in_ms"].(int64); ok { // RabbitMQ can add it to every message
		since = time.UnixMilli(ms)
	}
	due := headerTime(d, ladder.HeaderETA)
	if ladder.Deferred(d.Headers) && d.Headers[headerError] == nil {
		due = headerTime(d, headerFirstSeen) // the time for which fair queuing has deferred it is waiting time
	}
	if due.IsZero() && d.Headers[headerError] != nil {
		return time.Time{} // a retry that did not wait in the delay queues has the timestamp of its first attempt
	}
	return later(later(since, due), headerTime(d, headerReplayedAt))
}

// headerTime returns the time in a header, or zero.
func headerTime(d *broker.Delivery, name string) (t time.Time) {
	if text, ok := d.Headers[name].(string); ok {
		t, _ = time.Parse(time.RFC3339, text) // zero if it is malformed
	}
	return t
}

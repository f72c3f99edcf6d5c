package health

import (
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
)

const (
	behindMinutes = 15
	// stride is the interval, in minutes, at which growth compares queue lengths. Even a pool that is
	// falling behind has single minutes in which its queue shrinks.
	stride = 5
)

// figures returns the numbers of a pool for the status report. The caller sets the condition.
func figures(p *Pool, s *actors.PoolStats, h *history, a *Answer) control.PoolWork {
	o := &s.Outcomes
	w := control.PoolWork{
		Pool: s.Pool, Queue: s.Queue, DeadQueue: s.DeadQueue, Nodes: []string{s.Pool}, Revokes: s.Revokes, KeepsRecords: s.KeepsRecords,
		Messages: p.Messages, Queued: s.Queued, Running: s.Running, Workers: s.Workers, Size: s.Size, MinSize: s.MinSize, MaxSize: s.MaxSize,
		Paused: s.Suspended && !s.Purging, Throttle: s.Throttle, Throttles: s.Throttles,
		Deferred: s.Deferred, DeferredUntil: s.DeferredUntil, Retrying: s.Retrying, NextRetry: s.NextRetry, Scheduled: s.Scheduled,
		Sleeping: s.WaitingJobs.Sleep, Awaiting: s.WaitingJobs.Signal + s.WaitingJobs.Gather, DroppedResults: s.DroppedResults,
		LastError: o.LastError, FailedInARow: o.FailedInARow, FailingSince: o.FailingSince, Crashes: o.Crashes, LastCrash: o.LastCrash,
		PerMinute: h.perMinute(), Predictable: h.steady() && !s.Reorders, Usual: h.usual(s), LastFinished: h.finished, Hour: slices.Clone(h.hour),
	}
	if q, known := a.queue(s.Queue); known {
		w.Consumers = &q.Consumers
	}
	if q, known := a.queue(s.DeadQueue); known && s.DeadQueue != "" {
		h.noteDeadLetters(q.Ready)
		w.DeadLetters = &q.Ready
		w.NotFailed = h.notFailed
	}
	// A pool is not notified when the delay queues are purged, so limit its counts to what those
	// queues hold.
	if q, known := a.queue(Delayed); known && q.At.After(h.delayed) {
		w.Deferred = min(w.Deferred, int64(q.Ready))
		w.Retrying = min(w.Retrying, s.RetryingHere+int64(q.Ready))
	}
	w.OtherDelayed = h.noteUncounted(s, a)
	w.OwnRetries = w.Retrying
	if r := s.Records; r != nil {
		w.FromRecords = true
		w.Backlog = r.Backlog
		w.Retrying = r.Retries + min(w.OwnRetries, r.OtherRetries)
		if r.Retries > 0 {
			w.NextRetry = r.NextRetry
		}
		w.Replacements = r.Replacements
		w.OwnRetries = min(w.OwnRetries, w.Retrying+s.RetryingHere)
	}
	if w.Deferred == 0 {
		w.DeferredUntil = time.Time{}
	}
	if w.Retrying == 0 {
		w.NextRetry = time.Time{}
	}
	return w
}

// condition translates a pool's state into the condition, stage and sentence that `status` shows. A
// pool that is not ready is always Stuck or Stopped, so `status` and /readyz never disagree.
func condition(p *Pool, s *actors.PoolStats, w *control.PoolWork, v view) (control.Condition, control.Stage, string) {
	switch {
	case p.State == Parked && s.Recovers:
		return control.Stopped, control.AtWorkers, "Its workers crashed too often, so it is parked. It keeps trying to start one worker, and resumes when that is up." + alsoPaused(w)
	case p.State == Parked:
		return control.Stopped, control.AtWorkers, "Its workers crashed too often, so it was given up." + alsoPaused(w)
	case p.State == Draining:
		return control.Stopped, control.AtQueue, whyDraining(s) + " Running jobs may finish."
	case p.State == Suspended:
		return control.Paused, control.AtQueue, whyPaused(s) + ", since " + display.Clock(s.Liveness.Since, v.now) + "." + stored(w.Backlog)
	case v.offline && v.tlsFailed:
		return control.Stuck, control.AtBroker, "The TLS connection to the broker fails."
	case v.offline && atConnectionLimit(s):
		return control.Stuck, control.AtBroker, "The broker allows no more connections."
	case v.offline && hasFullDisk(s):
		return control.Stuck, control.AtBroker, "The broker's disk is full."
	case v.offline:
		return control.Stuck, control.AtBroker, "The broker does not answer."
	case v.noWorkersLeft:
		return control.Stuck, control.AtWorkers, "It " + p.Text + "."
	case !p.Ready && s.Workers == 0 && v.starting && p.State != Failed:
		return control.Stopped, control.AtWorkers, "It takes no jobs until a worker has started."
	case !p.Ready && s.Workers == 0 && s.Size > 0 && p.State != Failed:
		return control.Stuck, control.AtWorkers, "None of its workers is up."
	case p.State == Hung:
		return control.Stuck, control.AtTasks, "Nothing has finished for " + display.Span(v.hung) + "."
	case p.State == Unconfirmed:
		return control.Stuck, control.AtBroker, "It " + p.Text + "."
	case !p.Ready:
		return control.Stuck, control.AtQueue, "It " + p.Text + "."
	case s.AloneIn != "":
		return control.Busy, "", "No other job starts while a message of the pool " + s.AloneIn + " runs alone: it is suspected of crashing the instance."
	}
	result, stage, text := flow(w, v.now, v.failure)
	if result == control.Busy && v.queue.Shared && s.InFlight == 0 && receivesNothing(w) {
		return control.Idle, "", standby
	}
	return result, stage, text
}

// standby does not claim that there is another consumer, because a quorum queue counts only its active one.
const standby = "Jobs wait, but the broker sends it none. That is normal for the standby of a single active consumer."

// receivesNothing reports whether a pool has no work although messages wait in its queue.
func receivesNothing(w *control.PoolWork) bool {
	hasWork := w.Running+w.Queued+w.Deferred > 0 || w.PerMinute > 0 || len(w.Backlog) > 0
	return w.Waiting() > 0 && !hasWork
}

func whyDraining(s *actors.PoolStats) string {
	if s.Removing {
		return "It is being restarted or removed."
	}
	return "The instance is shutting down."
}

func alsoPaused(w *control.PoolWork) string {
	if w.Paused {
		return " It is also paused."
	}
	return ""
}

func whyPaused(s *actors.PoolStats) string {
	if s.Purging {
		return "For a purge of its queue"
	}
	return "By an operator"
}

// flow returns the condition of a pool that is not stopped, paused or stuck. failure says how its
// tasks are failing, or is "" if they are not.
func flow(w *control.PoolWork, now time.Time, failure string) (control.Condition, control.Stage, string) {
	if failure != "" {
		return control.Failing, control.AtTasks, failure + stored(w.Backlog) + retries(w, now) + scheduled(w)
	}
	condition, stage, text := throughput(w, now)
	return condition, stage, strings.TrimSpace(text+stored(w.Backlog)) + retries(w, now) + scheduled(w) + suspended(w) + replacements(w)
}

// throughput returns the condition of a pool whose tasks are not failing.
func throughput(w *control.PoolWork, now time.Time) (control.Condition, control.Stage, string) {
	active := w.Running > 0 || w.PerMinute > 0
	waitsForLater := w.Retrying+w.Scheduled+w.Sleeping+w.Awaiting+w.Replacements > 0
	switch grown := growth(w.Hour); {
	case grown >= behindMinutes:
		return control.Behind, control.AtWorkers, "For " + display.Span(time.Duration(grown)*time.Minute) + ", more jobs have arrived than it has finished."
	case w.Overdue > 0:
		return control.Busy, "", display.Quantity(w.Overdue, "job") + " may be hanging."
	case w.Deferred > 0:
		return control.Busy, "", deferred(w, now)
	case w.Waiting() > 0:
		return control.Busy, "", busy(w) + estimate(w)
	case len(w.Backlog) > 0:
		return control.Busy, "", "" // flow adds the sentence
	case active && w.OtherDelayed > 0:
		return control.Works, "", uncounted(w)
	case w.OtherDelayed > 0:
		return control.Idle, "", uncounted(w)
	case active && waitsForLater:
		return control.Works, "", "Jobs start when they are due."
	case active:
		return control.Works, "", "No job has to wait."
	case waitsForLater:
		return control.Idle, "", "No job is due."
	case w.LastFinished.IsZero():
		return control.Idle, "", "Nothing to do."
	}
	return control.Idle, "", "Nothing to do. The last job finished at " + display.Clock(w.LastFinished, now) + "."
}

// hasRateLimits reports whether the pool's throttle stands for the rate limits of a Celery application.
func hasRateLimits(w *control.PoolWork) bool {
	return w.Throttle != nil && w.Throttle.Rate == 0 && w.Throttle.Running == 0
}

// limitsTasks reports whether jobs wait for a limit that applies to single tasks.
func limitsTasks(w *control.PoolWork) bool {
	return hasRateLimits(w) || w.Throttle != nil && strings.HasPrefix(w.Throttle.Name, actors.TaskThrottle)
}

func deferred(w *control.PoolWork, now time.Time) string {
	if limitsTasks(w) {
		return "A rate limit has deferred " + display.Quantity(w.Deferred, "job") + ". The last returns to the queue at " + display.PreciseClock(w.DeferredUntil, now) + "."
	}
	return "Fair queuing has deferred " + display.Quantity(w.Deferred, "job") + " of keys with a backlog. The last returns to the queue at " + display.PreciseClock(w.DeferredUntil, now) + "."
}

// retries returns a sentence about the waiting retries, with a leading space, or "" if there are
// none.
func retries(w *control.PoolWork, now time.Time) string {
	switch w.Retrying {
	case 0:
		return ""
	case 1:
		return " 1 retry is due at " + display.PreciseClock(w.NextRetry, now) + "."
	}
	return " " + display.Number(w.Retrying) + " retries are waiting; the next is due at " + display.PreciseClock(w.NextRetry, now) + "."
}

// scheduled returns a sentence about the jobs that wait in the instance, with a leading space, or "".
func scheduled(w *control.PoolWork) string {
	if w.Scheduled == 0 {
		return ""
	}
	text := " This instance holds " + display.Quantity(w.Scheduled, "job") + " that will be due within 5 minutes"
	if w.Retrying > 0 {
		text += ", counting retries"
	}
	return text + "."
}

// suspended returns a sentence about the jobs that sleep or wait, with a leading space, or "".
func suspended(w *control.PoolWork) string {
	if w.Sleeping+w.Awaiting == 0 {
		return ""
	}
	return " Jobs with steps: " + display.Number(w.Sleeping) + " sleeping or retrying a step, " + display.Number(w.Awaiting) + " waiting for a signal or other jobs."
}

// replacements returns a sentence about the waiting replacements, with a leading space, or "".
func replacements(w *control.PoolWork) string {
	if w.Replacements == 0 {
		return ""
	}
	return " Replacements that wait for an earlier job with their id: " + display.Number(w.Replacements) + "."
}

func busy(w *control.PoolWork) string {
	switch {
	case w.Throttle != nil && w.Throttle.Waiting > 0:
		return "Jobs wait for the throttle " + w.Throttle.Name + "."
	case w.Running < w.Workers || w.Workers == 0:
		return "Jobs wait for their turn."
	case w.Workers == 2:
		return "Both workers have work."
	case w.Workers == 1:
		return "Its worker has work."
	}
	return "All " + display.Quantity(w.Workers, "worker") + " have work."
}

// estimate says when a new task would start, with a space before it. It is "" unless this
// instance's recent rate is the rate at which the whole queue shrinks.
func estimate(w *control.PoolWork) string {
	alone := w.Consumers != nil && *w.Consumers == len(w.Nodes)
	// A throttle whose burst is not used up yet lets tasks start faster than it will later.
	bursting := w.Throttle != nil && w.Throttle.Rate > 0 && w.PerMinute > 1.25*60*w.Throttle.Rate
	if !w.Predictable || !alone || bursting || w.PerMinute == 0 {
		return ""
	}
	const year = 365 * 24 * 60 // minutes; keeps a Duration from overflowing
	wait := time.Duration(min(float64(w.Waiting())/w.PerMinute, year) * float64(time.Minute))
	if wait < sampleEvery { // the samples are too far apart to estimate such a short wait
		return ""
	}
	return " A new job starts in about " + display.Span(wait) + "."
}

// growth returns for how many minutes the queue has been growing. It returns 0 if the queue holds
// less than a minute's work.
func growth(hour []control.Minute) (minutes int) {
	last := len(hour) - 1
	if last < 1 || hour[last].Waiting <= hour[last-1].Finished {
		return 0
	}
	for i := last; i >= stride && hour[i].Waiting > hour[i-stride].Waiting; i -= stride {
		minutes += stride
	}
	return minutes
}

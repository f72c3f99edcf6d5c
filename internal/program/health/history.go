package health

import (
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/program/control"
)

const (
	// sampleEvery is the minimum time between stored samples, however often a pool is checked.
	sampleEvery = 5 * time.Second
	// usualTimes is how many times longer than usual tasks may take before the pool counts as hung.
	usualTimes = 10
	// leastWait is how long tasks must be waiting to count as a backlog, so that a task on its way to
	// a free worker does not.
	leastWait = 5 * time.Second
	// leastSample is how many tasks must have finished in each half of the last minute for their rate
	// to be used in an estimate.
	leastSample = 5
)

// history is the recent past of one pool. It is built from counters that the pool keeps anyway, so it
// adds no cost per delivery.
type history struct {
	stall   stall
	hour    []control.Minute
	samples []sample // the samples of the last minute, and one before them
	last    sample

	finished time.Time // when a task was last seen to finish
	silent   time.Time // since when the pool has had running tasks (or queued tasks and no worker) without any finishing
	waits    time.Time // since when tasks have been waiting
	progress int64     // the highest sample.progress so far
	delayed  time.Time // when the pool was last seen to send a message to the delay queues
	snoozed  time.Time // when a task was last seen to ask to run later
	early    time.Time // when a message was last seen to leave the delay queues too early
	stuck    time.Time // since when the pool's condition has been Stuck
	deferred time.Time // when the latest jobs that were deferred for at least deferredGrace are due
	consumed bool      // whether the pool has ever had a consumer
	failing  bool      // its tasks were failing at the last report

	notFailed   int64 // how many of PoolStats.NotFailed are presumably still in the dead-letter queue
	deadLetters int   // the length of that queue at the last report

	delaysExplained bool // see noteUncounted
}

// noteDeadLetters records the length of the dead-letter queue. Only a queue that has become shorter
// limits h.notFailed, because the length may be older than the latest cancellations.
func (h *history) noteDeadLetters(n int) {
	if n < h.deadLetters {
		h.notFailed = min(h.notFailed, int64(n))
	}
	h.deadLetters = n
}

// sample holds a pool's counters at one moment.
type sample struct {
	at                              time.Time
	finished, failed, retried, runs int64
	errors, crashes, deferred       int64
	snoozes, early, notFailed       int64
	undelivered, failedStarts       int64
	// progress counts the events that show that the pool is not hung. Tasks cancelled by an operator
	// do not count.
	progress int64
}

func sampleOf(s *actors.PoolStats, now time.Time) sample {
	m := sample{
		at: now, finished: s.Acked + s.Suspensions + s.Expired + s.DeadLettered, failed: s.DeadLettered - s.NotFailed, retried: s.Retried,
		errors: s.Outcomes.Failed, crashes: s.Outcomes.Crashes, failedStarts: s.Outcomes.FailedStarts, deferred: s.PutOff,
		snoozes: s.Outcomes.SnoozedInARow, early: s.Early, notFailed: s.NotFailed, undelivered: s.Undelivered,
	}
	for _, n := range s.Durations.Counts {
		m.runs += n
	}
	m.progress = m.runs - s.Outcomes.Cancelled + s.Acked + s.Expired
	return m
}

// note records the pool's current counters. messages is the length of its queue on the broker, and stored is the
// result of storedAndReady.
func (h *history) note(s *actors.PoolStats, messages, stored int64, now time.Time) {
	if s.DeferredUntil.Sub(now) >= deferredGrace { // the warning lasts until then, or it would come and go at the limit
		h.deferred = s.DeferredUntil
	} else if s.DeferredUntil.Before(h.deferred) { // a purge or a reload has removed those jobs from the count
		h.deferred = time.Time{}
	}
	m := sampleOf(s, now)
	waiting := s.Queued + messages + stored
	if m.finished < h.last.finished || m.runs < h.last.runs { // a reload has replaced the pool
		h.last = sample{}
		h.samples = nil
		h.progress = 0
	}
	minute := h.minute(now)
	notFailed := max(0, m.notFailed-h.last.notFailed) // such as cancelled jobs, which have not succeeded either
	h.notFailed += notFailed
	minute.Finished += max(0, m.finished-h.last.finished-notFailed)
	minute.Failed += max(0, m.failed-h.last.failed)
	minute.Retried += max(0, m.retried-h.last.retried)
	minute.Errors += max(0, m.errors-h.last.errors)
	minute.Crashes += max(0, m.crashes-h.last.crashes)
	minute.FailedStarts += max(0, m.failedStarts-h.last.failedStarts)
	minute.Undelivered += max(0, m.undelivered-h.last.undelivered)
	minute.Waiting = waiting
	minute.Messages = messages
	if s.Records != nil {
		minute.Stored = control.Backlog(s.Records.Backlog).Total()
	}
	h.noteDelays(m, s)
	h.noteStarts(s)
	h.consumed = h.consumed || s.Consuming
	if m.finished > h.last.finished {
		h.finished = now
	}
	if m.progress > h.progress {
		h.silent = time.Time{}
		h.progress = m.progress
	}
	h.silent = trueSince(s.Running+s.Abandoned > 0 || s.Workers == 0 && s.Queued+stored > 0, h.silent, now)
	rationed := s.Throttle != nil && s.Throttle.Waiting > 0 && s.Throttle.Running == 0 // the tasks wait for a rate limit, not for running tasks
	h.waits = trueSince(waiting > 0 && !rationed, h.waits, now)
	h.keep(m)
}

// noteDelays records what has happened with delayed messages between the last sample and m.
func (h *history) noteDelays(m sample, s *actors.PoolStats) {
	snoozed := m.snoozes != h.last.snoozes && m.snoozes > 0
	if snoozed {
		h.snoozed = m.at
	}
	if snoozed || m.retried != h.last.retried || m.deferred != h.last.deferred || m.errors != h.last.errors || s.Copies > 0 {
		h.delayed = m.at
	}
	if m.early > h.last.early {
		h.early = m.at
	}
}

// noteStarts records that the cause of failed starts is gone once all workers are up.
func (h *history) noteStarts(s *actors.PoolStats) {
	if s.Workers == 0 || s.Workers < s.Size {
		return
	}
	for i := range h.hour {
		h.hour[i].FixedStarts = h.hour[i].FailedStarts
	}
}

// trueSince tracks when a condition became true. Given the previous result since, it returns that
// time, or zero if the condition is false.
func trueSince(so bool, since, now time.Time) time.Time {
	switch {
	case !so:
		return time.Time{}
	case since.IsZero():
		return now
	}
	return since
}

func (h *history) keep(m sample) {
	h.last = m
	if n := len(h.samples); n == 0 || m.at.Sub(h.samples[n-1].at) >= sampleEvery {
		h.samples = append(h.samples, m)
	}
	for len(h.samples) > 3 && m.at.Sub(h.samples[1].at) >= time.Minute {
		h.samples = h.samples[1:]
	}
}

// minute returns the entry for the current minute. It removes entries that are over an hour old, and
// entries in the future, which exist after the clock was set back.
func (h *history) minute(now time.Time) *control.Minute {
	start := now.Truncate(time.Minute)
	if n := len(h.hour); n == 0 || !h.hour[n-1].Start.Equal(start) {
		h.hour = slices.DeleteFunc(h.hour, func(m control.Minute) bool { return !m.Start.Before(start) || start.Sub(m.Start) >= time.Hour })
		h.hour = append(h.hour, control.Minute{Start: start})
	}
	return &h.hour[len(h.hour)-1]
}

// perMinute returns the rate at which tasks finished in the last minute. While tasks are waiting, it
// ignores the idle time before they arrived, which would make the rate too low.
func (h *history) perMinute() float64 {
	first := h.samples[0]
	for _, m := range h.samples[1:] {
		if m.finished == first.finished && m.at.Before(h.waits) {
			first = m
		}
	}
	return float64(h.last.finished-first.finished) / max(h.last.at.Sub(first.at), sampleEvery).Minutes()
}

// steady reports whether a backlog is being processed at an even rate: the rates in the two halves of
// the sampled period differ by a factor of at most 1.5. That is not so after a burst, or with a few
// long tasks.
func (h *history) steady() bool {
	i := slices.IndexFunc(h.samples, func(m sample) bool { return !m.at.Before(h.waits) })
	if h.waits.IsZero() || i < 0 || len(h.samples)-i < 3 {
		return false
	}
	first := h.samples[i]
	middle := h.samples[(i+len(h.samples)-1)/2]
	before := middle.finished - first.finished
	after := h.last.finished - middle.finished
	ratio := float64(before) / middle.at.Sub(first.at).Seconds() / (float64(after) / h.last.at.Sub(middle.at).Seconds())
	return min(before, after) >= leastSample && ratio <= 1.5 && ratio >= 1/1.5
}

// usual returns the mean duration of the successful tasks. Until one has succeeded it uses the failed
// attempts, and it returns 0 if there are none.
func (h *history) usual(s *actors.PoolStats) time.Duration {
	switch o := &s.Outcomes; {
	case o.Succeeded > 0:
		return o.SuccessTime / time.Duration(o.Succeeded)
	case h.last.runs <= o.Cancelled:
		return 0
	}
	return time.Duration(s.Durations.Sum / float64(h.last.runs) * float64(time.Second))
}

// overdueAfter is how long a task may run before it counts as hanging. A pool may have a few long
// tasks among many short ones, so the longest that succeeded counts as well as the mean.
func (h *history) overdueAfter(s *actors.PoolStats, least time.Duration) time.Duration {
	if s.Outcomes.Succeeded == 0 { // nothing is known yet about this pool's tasks
		return usualTimes * least
	}
	return max(least, usualTimes*h.usual(s), 2*s.Outcomes.LongestTime)
}

// hung returns for how long no task has finished, if tasks are waiting and neither that nor a sign of
// life has happened for too long. Otherwise it returns 0. A pool in which nothing runs is not hung:
// something else, such as a throttle, is holding its tasks back. aliveUntil may be nil.
func (h *history) hung(s *actors.PoolStats, least time.Duration, aliveUntil func(pool string) time.Time) time.Duration {
	now := h.last.at
	if least == 0 || h.silent.IsZero() || h.waits.IsZero() || now.Sub(h.waits) < min(leastWait, least) {
		return 0
	}
	silence := now.Sub(h.silent)
	limit := max(least, usualTimes*h.usual(s))
	if silence < limit || aliveUntil != nil && now.Sub(aliveUntil(s.Pool)) < limit {
		return 0
	}
	return silence
}

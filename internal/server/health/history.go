package health

import (
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/control"
)

const (
	// markEvery bounds the marks of a minute, however often a pool is judged.
	markEvery = 5 * time.Second
	// usualTimes is how many times longer than usual its tasks may take before a pool hangs.
	usualTimes = 10
	// leastWait tells tasks that wait from one that was seen on its way to a free worker.
	leastWait = 5 * time.Second
	// leastSample is how many tasks must have finished in each half of the last minute for their
	// rate to predict anything.
	leastSample = 5
)

// history is what is remembered of a pool. It is made of the counters that the pool has
// anyway, so a delivery pays nothing for it.
type history struct {
	stall stall
	hour  []control.Minute
	marks []mark // of the last minute, and the one before those
	last  mark

	finished time.Time // when a task was last seen to have finished
	silent   time.Time // since when tasks run, or lack a worker, and no run has ended
	waits    time.Time // since when tasks wait
	progress int64     // the highest mark.progress
	delayed  time.Time // when the pool was last seen to send a message to the delay queues
	stuck    time.Time // since when its condition is Stuck
	consumed bool      // it has had a consumer
}

// mark is the counters of a pool at a moment.
type mark struct {
	at                              time.Time
	finished, failed, retried, runs int64
	errors, crashes, deferred       int64
	// progress counts what shows that the pool does not hang. A task that an operator has
	// cancelled shows nothing.
	progress int64
}

func markOf(s *actors.PoolStats, now time.Time) mark {
	m := mark{
		at: now, finished: s.Acked + s.Expired + s.DeadLettered, failed: s.DeadLettered, retried: s.Retried,
		errors: s.Outcomes.Failed, crashes: s.Outcomes.Crashes, deferred: s.PutOff,
	}
	for _, n := range s.Durations.Counts {
		m.runs += n
	}
	m.progress = m.runs - s.Outcomes.Cancelled + s.Acked + s.Expired
	return m
}

// note adds one look at the pool.
func (h *history) note(s *actors.PoolStats, messages int64, now time.Time) {
	m, waiting := markOf(s, now), s.Queued+messages
	if m.finished < h.last.finished || m.runs < h.last.runs { // a reload has replaced the pool
		h.last, h.marks, h.progress = mark{}, nil, 0
	}
	minute := h.minute(now)
	minute.Finished += m.finished - h.last.finished
	minute.Failed += max(0, m.failed-h.last.failed)
	minute.Retried += max(0, m.retried-h.last.retried)
	minute.Errors += max(0, m.errors-h.last.errors)
	minute.Crashes += max(0, m.crashes-h.last.crashes)
	minute.Waiting, minute.Messages = waiting, messages
	if m.retried != h.last.retried || m.deferred != h.last.deferred || m.errors != h.last.errors || s.Copies > 0 {
		h.delayed = now
	}
	h.consumed = h.consumed || s.Consuming
	if m.finished > h.last.finished {
		h.finished = now
	}
	if m.progress > h.progress {
		h.silent, h.progress = time.Time{}, m.progress
	}
	h.silent = while(s.Running+s.Abandoned > 0 || s.Workers == 0 && s.Queued > 0, h.silent, now)
	rationed := s.Throttle != nil && s.Throttle.Waiting > 0 && s.Throttle.Running == 0 // they wait for the clock, not for what runs
	h.waits = while(waiting > 0 && !rationed, h.waits, now)
	h.keep(m)
}

// while is since when something has been so; zero if it is not.
func while(so bool, since, now time.Time) time.Time {
	switch {
	case !so:
		return time.Time{}
	case since.IsZero():
		return now
	}
	return since
}

func (h *history) keep(m mark) {
	h.last = m
	if n := len(h.marks); n == 0 || m.at.Sub(h.marks[n-1].at) >= markEvery {
		h.marks = append(h.marks, m)
	}
	for len(h.marks) > 3 && m.at.Sub(h.marks[1].at) >= time.Minute {
		h.marks = h.marks[1:]
	}
}

// minute is the present one. Those that are over an hour old go, and so do those that a
// clock that was set back has left in the future.
func (h *history) minute(now time.Time) *control.Minute {
	start := now.Truncate(time.Minute)
	if n := len(h.hour); n == 0 || !h.hour[n-1].Start.Equal(start) {
		h.hour = slices.DeleteFunc(h.hour, func(m control.Minute) bool { return !m.Start.Before(start) || start.Sub(m.Start) >= time.Hour })
		h.hour = append(h.hour, control.Minute{Start: start})
	}
	return &h.hour[len(h.hour)-1]
}

// perMinute is how fast tasks have finished in the last minute. While tasks wait, a rest before
// they came does not count: it says nothing of how fast they will be done.
func (h *history) perMinute() float64 {
	first := h.marks[0]
	for _, m := range h.marks[1:] {
		if m.finished == first.finished && m.at.Before(h.waits) {
			first = m
		}
	}
	return float64(h.last.finished-first.finished) / max(h.last.at.Sub(first.at), markEvery).Minutes()
}

// steady reports whether a backlog has been worked off at an even rate: the two halves of the time
// for which it is known differ by no more than half. After a burst, or with a few long tasks, they do.
func (h *history) steady() bool {
	i := slices.IndexFunc(h.marks, func(m mark) bool { return !m.at.Before(h.waits) })
	if h.waits.IsZero() || i < 0 || len(h.marks)-i < 3 {
		return false
	}
	first, middle := h.marks[i], h.marks[(i+len(h.marks)-1)/2]
	before, after := middle.finished-first.finished, h.last.finished-middle.finished
	ratio := float64(before) / middle.at.Sub(first.at).Seconds() / (float64(after) / h.last.at.Sub(middle.at).Seconds())
	return min(before, after) >= leastSample && ratio <= 1.5 && ratio >= 1/1.5
}

// usual is the mean time of the tasks that succeeded. Until one has, it is that of the failed
// attempts, and 0 before the first of those has ended.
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

// hung is for how long no run has ended, if tasks wait and that is too long; else 0. What
// waits while nothing runs is held back, as by a throttle, and that is no hanging.
func (h *history) hung(s *actors.PoolStats, least time.Duration) time.Duration {
	now := h.last.at
	if least == 0 || h.silent.IsZero() || h.waits.IsZero() || now.Sub(h.waits) < min(leastWait, least) {
		return 0
	}
	if silence := now.Sub(h.silent); silence >= max(least, usualTimes*h.usual(s)) {
		return silence
	}
	return 0
}

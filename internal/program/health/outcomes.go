package health

import (
	"cmp"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
)

// This file decides from the outcomes of a pool's attempts whether the pool is failing.

const (
	failingMinutes = 10
	leastFailed    = 3 // fewer failures than this do not make a pool count as failing
	// failingTime is the shortest time without a success that makes failed attempts count as failing.
	failingTime = 10 * time.Second
	// paceTimes is how many of its usual intervals between successes a pool may go without one.
	paceTimes = 3
	// snoozesPerJob is how often the waiting jobs must have snoozed on average. A debounced job snoozes
	// once or twice.
	snoozesPerJob = 3
	// fewJobsTimes is how many times longer fewer than leastFailed jobs may snooze, as one does that
	// polls for a result.
	fewJobsTimes = 5
)

// failure says how the tasks of the pool are failing and with which error, or "" if they are not.
func (f *facts) failure() (text, lastError string) {
	w := f.work
	o := &f.stats.Outcomes
	switch text := deadLetters(w, f.now); {
	case text != "":
		return text, o.LastError
	case f.keepsFailing():
		return noSuccess(w.FailedInARow, w.FailingSince, f.now), o.LastError
	case f.keepsSnoozing():
		return noSuccess(o.SnoozedInARow+o.FailedInARow, earlier(o.SnoozingSince, o.FailingSince), f.now) + " The jobs keep asking to run later.", o.LastSnooze
	case f.oneTaskKeepsFailing():
		return "Most attempts of the last " + display.Span(failingMinutes*time.Minute) + " have failed.", o.LastError
	}
	return "", ""
}

func noSuccess(attempts int64, since, now time.Time) string {
	return "None of " + display.Quantity(attempts, "attempt") + " since " + display.Clock(since, now) + " has succeeded."
}

// pace returns how long the pool's limits may keep it from having a success: its rate limit, and the
// duration of a running task for which the other jobs may be waiting.
func (f *facts) pace() (d time.Duration) {
	if f.work.Running > 0 && f.stats.Outcomes.Succeeded > 0 {
		d = f.work.Usual
	}
	if t := f.work.Throttle; t != nil && t.Rate > 0 {
		d = max(d, time.Duration(min(1/t.Rate, time.Hour.Seconds())*float64(time.Second)))
	}
	return paceTimes * d
}

// lasted reports whether a success has been missing for too long, which is at least the given time. A
// pool that was failing stays so while its running tasks come and go.
func (f *facts) lasted(since time.Time, least time.Duration) bool {
	if !f.history.failing {
		least = max(least, f.pace())
	}
	return !since.IsZero() && f.now.Sub(since) >= least
}

// keepsFailing reports whether all attempts end with an error. One bad message causes many failed
// attempts, so several jobs or a longer time must be involved.
func (f *facts) keepsFailing() bool {
	w := f.work
	least := time.Minute
	if w.OwnRetries >= leastFailed || f.history.failing {
		least = failingTime
	}
	goesOn := w.OwnRetries > 0 || w.Waiting()+w.Running+w.Backlog.Total() > 0 && recent(w.Hour).Errors >= leastFailed
	return w.FailedInARow >= leastFailed && goesOn && f.lasted(w.FailingSince, least)
}

// keepsSnoozing reports whether the same jobs ask to run later again and again, and none succeeds.
// Snoozing is normal for a while, so this takes longer than keepsFailing.
func (f *facts) keepsSnoozing() bool {
	w := f.work
	o := &f.stats.Outcomes
	least := 2 * cmp.Or(f.stuckAfter, time.Minute)
	if w.Waiting()+w.Running+w.OwnRetries == 0 || o.SnoozedInARow < leastFailed || w.OwnRetries == 0 && f.now.Sub(f.history.snoozed) > least {
		return false
	}
	if f.history.failing {
		return f.lasted(o.SnoozingSince, least)
	}
	if w.OwnRetries+w.Waiting() < leastFailed {
		least *= fewJobsTimes
	}
	return o.SnoozedInARow >= snoozesPerJob*w.OwnRetries && f.lasted(o.SnoozingSince, least)
}

// oneTaskKeepsFailing reports whether most attempts fail because one task has no success, although
// other tasks of the pool have.
func (f *facts) oneTaskKeepsFailing() bool {
	m := recent(f.work.Hour)
	mostly := m.Errors >= leastFailed && m.Errors > 2*(m.Finished-m.Failed)
	return mostly && f.work.OwnRetries >= leastFailed && f.lasted(f.stats.Outcomes.TaskFailingSince, failingTime)
}

// deadLetters says which share of the recent tasks became dead letters, or "" if it is less than half
// or the pool has recovered.
func deadLetters(w *control.PoolWork, now time.Time) string {
	if share, since := failing(w.Hour); share != "" && !recovered(w) {
		return share + " of its jobs have failed since " + display.Clock(since, now) + "."
	}
	return ""
}

// recent returns the sum of the last failingMinutes entries of hour.
func recent(hour []control.Minute) (sum control.Minute) {
	for _, m := range hour[max(0, len(hour)-failingMinutes):] {
		addMinute(&sum, m)
	}
	return sum
}

// recovered reports whether the cause of recent dead letters is gone: the last attempt succeeded,
// and either the failed jobs were replayed or dropped, or a minute has had only successes.
func recovered(w *control.PoolWork) bool {
	if w.FailedInARow > 0 {
		return false
	}
	var succeeded int64
	for _, m := range slices.Backward(w.Hour) {
		if m.Errors+m.Failed > 0 {
			break
		}
		succeeded += m.Finished
	}
	return succeeded >= leastFailed || w.DeadLetters != nil && int64(*w.DeadLetters) <= w.NotFailed
}

func addMinute(sum *control.Minute, m control.Minute) {
	sum.Finished += m.Finished
	sum.Failed += m.Failed
	sum.Retried += m.Retried
	sum.Errors += m.Errors
	sum.Crashes += m.Crashes
	sum.FixedStarts += m.FixedStarts
	sum.Undelivered += m.Undelivered
	sum.Waiting = max(sum.Waiting, m.Waiting)
	sum.Messages = max(sum.Messages, m.Messages)
	sum.Stored = max(sum.Stored, m.Stored)
}

// failing returns "All", "Most" or "Half" if that share of the recent tasks became dead letters, and
// the minute of the first failure. share is "" if fewer than half did.
func failing(hour []control.Minute) (share string, since time.Time) {
	var finished, failed int64
	for _, m := range slices.Backward(hour[max(0, len(hour)-failingMinutes):]) {
		finished = finished + m.Finished
		failed = failed + m.Failed
		if m.Failed > 0 {
			since = m.Start
		}
	}
	switch {
	case failed < leastFailed || 2*failed < finished:
		return "", since
	case failed == finished:
		return "All", since
	case 3*failed >= 2*finished:
		return "Most", since
	}
	return "Half", since
}

package lifecycle

import (
	"slices"
	"strconv"
	"time"
)

// This file says which histories are allowed. A job is represented by the event that first sent it.

const (
	// sameTime is the time within which a message's timestamp does not show whether it was sent after a
	// replacement.
	sameTime = time.Second
	// firstDeferral is the time after which a repeated send is known to have come before the end of a running job.
	firstDeferral = 2 * time.Second
	// longestDeferral is the longest time after which a job that waits for another one is tried again.
	longestDeferral = 70 * time.Second
)

func (h *history) check() {
	for _, id := range h.ids() {
		h.checkQueued(id)
		if h.isUncertain(id) {
			h.checkUncertain(id)
			continue
		}
		for _, job := range h.on(id, send, replace) {
			h.checkEnd(job)
			h.checkAccepted(job)
			h.checkCancellations(job)
			h.checkReplaced(job)
			h.checkAttempts(job)
			h.checkPunctual(job)
		}
		h.checkTurns(id)
		h.checkStatus(id)
	}
}

func (h *history) cancellations(id string) []*event {
	return h.on(id, jobCancel, cancelHere, cancelAll)
}

func (h *history) deletions(id string) []*event { return effective(h.on(id, delayedCancel, purge)) }

// stops returns the events that may end the jobs of an id.
func (h *history) stops(id string) []*event { return append(h.cancellations(id), h.deletions(id)...) }

func (h *history) hasSucceeded(job *event) bool {
	return slices.ContainsFunc(h.runsOf(job), func(r *run) bool { return r.outcome == succeeded })
}

// mayBeReplaced reports whether a replacement was sent after the job, or too shortly before it to tell.
func (h *history) mayBeReplaced(job *event) bool {
	if len(h.after(job, replace)) > 0 {
		return true
	}
	return job.op == send && h.during(h.on(job.id, replace), job.start-sameTime, job.start)
}

func (h *history) checkEnd(job *event) {
	lastSeen := job.start
	started := len(h.runsOf(job)) > 0
	if started {
		lastSeen = last(h.runsOf(job)).start
	}
	switch {
	case h.hasSucceeded(job):
	case slices.ContainsFunc(h.dead, func(m message) bool { return m.job == job.job }):
	case h.during(effective(h.on(job.id, drop, delayedCancel, purge)), lastSeen, forever):
	case job.task == unique && slices.ContainsFunc(h.runs, func(r *run) bool { return h.covers(r, job) }):
	case !started && job.expires > 0:
	case !started && h.mayBeReplaced(job):
	case h.during(h.stops(job.id), lastSeen, forever) && h.mayBeReplaced(job):
	default:
		h.violate("vanished", "job %d has not succeeded, and is no dead letter", job.job)
	}
}

// covers reports whether a run has done the work of a unique job.
func (h *history) covers(r *run, job *event) bool {
	return h.sender(r).task == unique && r.outcome == succeeded && r.start > job.start
}

// checkAccepted checks the jobs that no other job may keep from running.
func (h *history) checkAccepted(job *event) {
	stops := h.stops(job.id)
	if job.op == replace {
		stops = filter(stops, func(e *event) bool { return h.precedes(job, e) })
	}
	isAlone := len(h.on(job.id, send, replace)) == 1
	isLastReplacement := job == last(h.on(job.id, replace))
	switch {
	case len(h.runsOf(job)) > 0, job.expires > 0, job.task == unique:
	case len(stops) == 0 && isAlone, len(stops) == 0 && isLastReplacement:
		h.violate("refused", "job %d has never run", job.job)
	case isAlone && len(h.deletions(job.id)) == 0 && h.isUndone(job, last(stops)):
		h.violate("refused", "job %d has never run, although its cancellation was undone", job.job)
	}
}

// isUndone reports whether a replay by id has followed a job and its cancellation, at a time when the job
// was not on its way to the dead-letter queue.
func (h *history) isUndone(job, cancellation *event) bool {
	if len(effective(h.on(job.id, drop))) > 0 {
		return false
	}
	due := job.start + seconds(job.delay)
	return slices.ContainsFunc(h.after(cancellation, replayOne), func(e *event) bool {
		isDeadLetter := slices.ContainsFunc(e.found, func(m message) bool { return m.job == job.job })
		isDelayed := e.end+h.margin < due && !h.during(h.on(job.id, reschedule), 0, e.end)
		return h.precedes(job, e) && (isDeadLetter || isDelayed)
	})
}

func (h *history) checkCancellations(job *event) {
	for _, c := range h.after(job, jobCancel, cancelHere, cancelAll) {
		if c.op != cancelHere && (c.state == "unknown" || c.state == "waiting") {
			h.violate("cancelled", "%s is %s after %s", job.id, c.state, c.op)
		}
		for _, r := range h.runsOf(job) {
			undone := h.during(h.after(c, replayOne), 0, r.start)
			sentAfterReplacement := len(h.after(c, replace)) > 0 && h.during(h.repeatsOf(job), c.end, r.start)
			if c.changed && r.start > c.end+h.startMargin && !undone && !sentAfterReplacement {
				h.violate("cancelled", "job %d started at %v", job.job, r.start)
			}
		}
	}
}

func (h *history) checkReplaced(job *event) {
	runs := h.runsOf(job)
	if len(runs) == 0 || job.task == unique { // a job that waits for its key counts as started
		return
	}
	for _, by := range h.after(job, replace) {
		requested := h.during(append(h.repeatsOf(job), h.on(job.id, replayOne)...), by.end, runs[0].start)
		if runs[0].start > by.end+h.startMargin && !requested {
			h.violate("superseded", "job %d started after job %d had replaced it", job.job, by.job)
		}
	}
}

// checkTurns compares each run with the earlier ones that used the same record.
func (h *history) checkTurns(id string) {
	runs := h.runsOn(id)
	for i, r := range runs {
		job := h.sender(r)
		for _, earlier := range runs[:i] {
			other := h.sender(earlier)
			sameQueue := queueOf(job.task) == queueOf(other.task)
			replaces := job.op == replace && h.precedes(other, job) && !h.during(append(h.repeatsOf(other), h.on(id, replayOne)...), job.start, r.start)
			if !sameQueue && !replaces {
				continue
			}
			if r.start < earlier.end {
				h.violate("overlap", "job %d started at %v, while job %d was running", job.job, r.start, other.job)
			}
			chosen := h.during(h.after(job, replayOne), 0, r.start) || h.during(h.repeatsOf(job), 0, r.start)
			ranBefore := h.runsOf(job)[0].start < h.runsOf(other)[0].start
			isReused := earlier.outcome == succeeded && len(h.on(id, replace, replayOne)) == 0
			if other != job && !chosen && (ranBefore || isReused) {
				h.violate("superseded", "job %d took the id from job %d at %v", job.job, other.job, r.start)
			}
		}
	}
}

func (h *history) checkAttempts(job *event) {
	runs := h.runsOf(job)
	for i := 1; i < len(runs); i++ {
		before, r := runs[i-1], runs[i]
		othersMayHaveTheID := len(h.on(job.id, send, replace)) > 1 && h.during(h.on(job.id, replace, replayOne), 0, r.start)
		startsAgain := r.attempt == 1 && len(h.after(job, sendAgain, replayOne, replayAll)) > 0
		switch {
		case before.outcome == succeeded && !(startsAgain && othersMayHaveTheID):
			h.violate("attempts", "job %d ran at %v, after it had succeeded", job.job, r.start)
		case before.outcome != failed:
		case before.attempt == maxAttempts:
			if !startsAgain || !h.mayStartAgain(job, before, r) {
				h.violate("attempts", "job %d ran at %v, after its last attempt", job.job, r.start)
			}
		case startsAgain && h.mayEndEarly(job, before, r):
		case r.attempt != before.attempt+1:
			h.violate("attempts", "job %d had attempt %d after attempt %d", job.job, r.attempt, before.attempt)
		case r.start+h.margin < before.end+backoffOf(job.task)*9/10 && !h.during(h.on(job.id, reschedule), before.end, r.start):
			h.violate("attempts", "job %d skipped its backoff at %v", job.job, r.start)
		}
	}
}

// mayEndEarly reports whether a job may have ended between two runs, although it had attempts left.
func (h *history) mayEndEarly(job *event, before, next *run) bool {
	return job.expires > 0 || job.task == unique || h.during(h.stops(job.id), before.start, next.start)
}

// mayStartAgain reports whether a replay or a repeated send may have reached a worker after the last attempt.
func (h *history) mayStartAgain(job *event, lastAttempt, next *run) bool {
	if h.during(h.on(job.id, replayOne, replayAll), job.start, next.start) {
		return true
	}
	return slices.ContainsFunc(h.repeatsOf(job), func(e *event) bool {
		mayBeHeldUp := job.delay > 0 || job.task == limited || h.unavailable(e.start, e.end+h.margin) || len(h.on(job.id, replace)) > 0
		return e.end+h.margin+firstDeferral >= lastAttempt.end || mayBeHeldUp
	})
}

// checkPunctual checks the time of each run whose due time is known.
func (h *history) checkPunctual(job *event) {
	if job.task == unique || job.task == limited {
		return
	}
	from := job.start
	due := job.end + seconds(job.delay)
	for _, r := range h.runsOf(job) {
		if r.attempt == 1 {
			due = max(due, h.freeAt(job, r))
		}
		moved := h.during(h.on(job.id, reschedule, replayOne, replayAll, sendAgain), from, r.start) || h.during(h.stops(job.id), from, r.start)
		if r.start > due+time.Second+2*h.margin && !moved && !h.unavailable(due, r.start) {
			h.violate("late", "job %d was due at %v, and started at %v", job.job, due, r.start)
		}
		switch {
		case r.outcome == suspended:
			due = r.end + signalTimeout
		case r.outcome == failed && r.attempt < maxAttempts:
			due = r.end + backoffOf(job.task)
		default:
			return
		}
	}
}

// freeAt returns when a job must have noticed that the other jobs of its id have ended.
func (h *history) freeAt(job *event, first *run) (at time.Duration) {
	for _, other := range h.on(job.id, send, replace) {
		r := last(filter(h.runsOf(other), func(r *run) bool { return r.start <= first.start }))
		switch {
		case other == job:
		case other.task == unique:
			return forever
		case r == nil && h.wasStarting(other, job): // it may have had a claim, which it gave up without running
			at = max(at, job.end+firstDeferral)
		case r == nil:
		case r.outcome != succeeded || r.end+h.margin > job.start:
			at = max(at, r.end+backoffOf(other.task)+longestDeferral)
		}
	}
	return at
}

// wasStarting reports whether a job became due while its replacement was being sent.
func (h *history) wasStarting(job, replacement *event) bool {
	due := job.end + seconds(job.delay)
	return replacement.op == replace && due+h.margin >= replacement.start && due <= replacement.end
}

func (h *history) checkStatus(id string) {
	final := h.final[id]
	newest := last(h.on(id, send, sendAgain, replace))
	purged := len(effective(h.on(id, purge))) > 0 // a queued job may have no record
	switch final.state {
	case "unknown", "waiting", "running":
		started := slices.ContainsFunc(h.runs, func(r *run) bool { return h.sender(r).id == id })
		recorded := slices.ContainsFunc(h.on(id, send, sendAgain), func(e *event) bool { return e.recorded && e.killed == "" })
		if started || recorded || !purged || len(h.on(id, replace)) > 0 {
			h.violate("status", "%s is %s in the end", id, final.state)
		}
		return
	}
	isAlone := len(h.on(id, send, replace)) == 1
	isLastWord := newest.op == replace && len(h.after(newest, replayOne)) == 0
	if !isAlone && !isLastWord {
		return
	}
	if done := (status{"done", strconv.Itoa(newest.job)}); h.hasSucceeded(newest) && final != done {
		h.violate("status", "%s is %v, although job %d has succeeded", id, final, newest.job)
	} else if !h.hasSucceeded(newest) && final.state == "done" {
		h.violate("status", "%s is %v, although job %d has not succeeded", id, final, newest.job)
	}
}

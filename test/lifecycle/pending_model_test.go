package lifecycle

import (
	"slices"
)

// This file has the rules for record_queued and unless_pending. A send with unless_pending that finds no pending job
// counts as a replacement, so model_test.go applies to it.

func isPending(state string) bool { return state == "waiting" || state == "running" }

// sends returns all events that have sent a new job with an id.
func (h *history) sends(id string) []*event { return h.on(id, send, replace, share) }

func (h *history) runsOn(id string) []*run {
	return filter(h.runs, func(r *run) bool { return h.sender(r).id == id })
}

func (h *history) deadLettersOf(job *event) []message {
	return filter(h.dead, func(m message) bool { return m.job == job.job })
}

// isUncertain reports whether the history does not show when a job has got the id.
func (h *history) isUncertain(id string) bool {
	return h.hasLostMessages() || h.hasKilledSender(id) || slices.ContainsFunc(h.on(id, share), h.mayTakeOver)
}

func (h *history) hasLostMessages() bool { return len(effective(h.on("", lose))) > 0 }

func (h *history) hasKilledSender(id string) bool {
	return slices.ContainsFunc(h.on(id, replace), func(e *event) bool { return e.killed != "" })
}

// mayTakeOver reports whether a send that has shared a job may have to run in its place.
func (h *history) mayTakeOver(e *event) bool {
	mayExpire := slices.ContainsFunc(h.sends(e.id), func(other *event) bool { return other != e && other.expires > 0 })
	return mayExpire || h.hasLostMessages() || len(effective(h.after(e, purge))) > 0
}

func (h *history) checkQueued(id string) {
	for _, e := range h.on(id, send, sendAgain, replace, share) {
		h.checkVisible(e)
		if e.unlessPending {
			h.checkOneJob(e)
		}
		if e.op == share {
			h.checkShared(e)
		}
	}
}

// checkVisible checks the status directly after a send.
func (h *history) checkVisible(e *event) {
	if e.state == "" || e.killed != "" {
		return
	}
	hasRevisions := len(h.on(e.id, replace, share)) > 0
	if e.state == "unknown" && (e.unlessPending || !hasRevisions) {
		h.violate("visible", "%s is unknown after job %d was sent", e.id, e.job)
	}
	keepsRecord := hasRevisions || slices.ContainsFunc(h.sends(e.id), func(other *event) bool { return other.task == durable || other.task == elsewhere }) ||
		len(h.on(e.id, signal)) > 0 || len(h.stops(e.id)) > 0
	if e.before == "failed" && e.state == "failed" && (e.op == replace || !keepsRecord) {
		h.violate("visible", "%s shows its old failure after job %d was sent", e.id, e.job)
	}
}

// checkOneJob checks that a send with unless_pending starts one job, and only if none is pending.
func (h *history) checkOneJob(e *event) {
	if len(h.deadLettersOf(e)) > 1 && !h.isUncertain(e.id) {
		h.violate("shared", "job %d has several dead letters", e.job)
	}
	if e.op == share || len(h.stops(e.id)) > 0 || h.isUncertain(e.id) {
		return
	}
	earlier := last(filter(h.on(e.id, send, replace), func(other *event) bool { return h.precedes(other, e) }))
	if earlier == nil || earlier.op == send && earlier != h.sends(e.id)[0] || len(h.on(e.id, reschedule)) > 0 && h.on(e.id, reschedule)[0].start < e.end {
		return
	}
	hasRecord := earlier.op == replace || earlier.recorded && earlier.killed == "" && len(h.on(e.id, signal, sendAgain)) == 0
	isDelayed := hasRecord && earlier.start+seconds(earlier.delay) > e.end
	isRunning := slices.ContainsFunc(h.runsOf(earlier), func(r *run) bool { return r.start < e.start && r.end > e.end })
	if isDelayed || isRunning {
		h.violate("shared", "job %d was started while job %d was pending", e.job, earlier.job)
	}
}

// checkShared checks that the pending job does the work of a send, and that the send leaves nothing of its own.
func (h *history) checkShared(e *event) {
	if len(h.runsOf(e))+len(h.deadLettersOf(e)) > 0 && !h.mayTakeOver(e) {
		h.violate("shared", "job %d has run or is a dead letter, although another was pending", e.job)
	}
	hasRunSince := slices.ContainsFunc(h.runsOn(e.id), func(r *run) bool { return r.end+h.margin >= e.start })
	wasStopped := h.during(append(h.stops(e.id), effective(h.on("", lose))...), e.start, forever)
	mayEndUnrun := slices.ContainsFunc(h.sends(e.id), func(other *event) bool {
		mayBeShared := other == e || len(h.runsOf(other)) > 0 || h.precedes(e, other) || other.task == limited || e.senders > 1
		return other.task == unique || other.expires > 0 && mayBeShared
	})
	if !hasRunSince && !wasStopped && !mayEndUnrun && !h.mayWaitForLostJob(e.id) {
		h.violate("vanished", "no job of %s has run since job %d was sent", e.id, e.job)
	}
}

// mayWaitForLostJob reports whether the id may have a lost job that no duplicate replaces.
func (h *history) mayWaitForLostJob(id string) bool {
	hasStarted := len(h.runsOn(id)) > 0
	return h.hasLostMessages() && slices.ContainsFunc(h.sends(id), func(e *event) bool {
		return e.task == elsewhere || hasStarted && (e.task == durable || e != h.sends(id)[0] && e.op == replace || len(h.on(id, signal)) > 0)
	})
}

// checkUncertain applies the rules that hold whichever job has the id.
func (h *history) checkUncertain(id string) {
	runs := h.runsOn(id)
	for i, r := range runs {
		for _, earlier := range runs[:i] {
			if r.start < earlier.end && queueOf(h.sender(r).task) == queueOf(h.sender(earlier).task) {
				h.violate("overlap", "job %d started at %v, while job %d was running", r.job, r.start, earlier.job)
			}
			if h.sender(r).op != send && earlier.job == r.job && earlier.outcome == succeeded && len(h.on(id, replayOne)) == 0 {
				h.violate("attempts", "job %d ran at %v, after it had succeeded", r.job, r.start)
			}
		}
	}
	for _, job := range h.sends(id) {
		if job.killed == "" {
			h.checkCancellations(job)
		}
	}
	mayHaveOnlyASignal := len(h.on(id, signal)) > 0 && len(runs) == 0
	if state := h.final[id].state; isPending(state) && !h.hasLostMessages() && !mayHaveOnlyASignal {
		h.violate("status", "%s is %s in the end", id, state)
	}
}

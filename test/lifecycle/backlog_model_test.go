package lifecycle

import (
	"slices"
	"time"
)

const (
	startMargin = 100 * time.Millisecond // between the decision to start a job and the call of its task
	settleTime  = 3 * time.Second        // for reading a burst, moving it to the store, or applying a limit
	lateWindow  = 4 * time.Second
)

// check applies the rules that doc.go lists for backlogs.
func (h *backlogHistory) check() {
	scopes := map[string][]*backlogJob{}
	for _, j := range h.jobs {
		scopes[j.scope()] = append(scopes[j.scope()], j)
	}
	for _, j := range h.jobs {
		h.checkOutcome(j)
		if j.runs > 0 {
			h.checkLimit(j, scopes[j.scope()])
			h.checkOrder(j, scopes[j.scope()])
		}
		if j.task == ordinary && j.runs > 0 {
			h.checkBlocked(j)
		}
	}
	for _, jobs := range scopes {
		h.checkLate(jobs)
	}
	h.checkPurges()
}

// isMissing reports whether only a purge can explain that a job has not run.
func (h *backlogHistory) isMissing(j *backlogJob) bool {
	isRedundant := j.task == unique && slices.ContainsFunc(h.jobs, func(o *backlogJob) bool { return o.key == j.key && o.runs > 0 && o.start > j.sent })
	return j.runs == 0 && j.stopped == forever && !isRedundant
}

func (h *backlogHistory) checkOutcome(j *backlogJob) {
	switch {
	case h.isMissing(j) && !h.mayBePurged(j):
		h.violate("lost", "%v", j)
	case j.runs > 1:
		h.violate("twice", "%v", j)
	case j.runs > 0 && j.start > j.stopped+startMargin && !j.mayStillRun:
		h.violate("stopped", "%v was stopped at %v", j, j.stopped)
	case j.state == "waiting", j.state == "running":
		h.violate("status", "%v", j)
	case j.runs > 0 && !j.isRevoked && j.state != "done":
		h.violate("status", "%v", j)
	case j.state == "unknown" && !h.mayBePurged(j):
		h.violate("lost", "%v has no record", j)
	}
}

func (h *backlogHistory) checkPurges() {
	if n := len(filter(h.jobs, h.isMissing)); n > h.purged {
		h.violate("lost", "%d jobs have not run, but only %d were purged", n, h.purged)
	}
	for _, e := range h.events {
		if n := starts(h.jobs[:e.sentBefore], e.end, forever-1); e.op == purge && n > h.instances*poolSize {
			h.violate("purge", "%d jobs have survived the purge at %v", n, e.start)
		}
	}
}

func (h *backlogHistory) checkLimit(j *backlogJob, scope []*backlogJob) {
	switch j.task {
	case serial, unique:
		if i := slices.IndexFunc(scope, func(o *backlogJob) bool { return o != j && o.start <= j.start && j.start < o.end }); i >= 0 {
			h.violate("limit", "%v ran together with %v", j, scope[i])
		}
	case limited, quota:
		period := time.Second
		if j.task == quota {
			period = quotaPeriod
		}
		allowed := slices.Max(h.limits(j.start-settleTime, j.start))
		if n := starts(scope, j.start-period+startMargin, j.start); n > allowed {
			h.violate("limit", "%v is one of %d starts in %v, want at most %d", j, n, period, allowed)
		}
	}
}

func (h *backlogHistory) checkOrder(j *backlogJob, scope []*backlogJob) {
	leasedApart := j.task != serial && h.instances > 1 // a leased job waits for the workers of its own instance
	if j.task == ordinary || j.task == unique || leasedApart {
		return
	}
	stored := h.availableFor(j.sent, settleTime)
	isExact := j.task == serial && h.instances == 1
	margin := settleTime // jobs that may run together can begin in any order
	if j.task == serial {
		margin = 0
	}
	for _, later := range scope[slices.Index(scope, j)+1:] {
		isPromised := isExact || later.sent > stored
		if isPromised && later.key == j.key && later.start+margin < j.start {
			h.violate("order", "%v started before %v", later, j)
			return
		}
	}
}

// checkBlocked lets each task start one job on each worker of j's instance while j waits. With fair queuing, each
// key may do so. A job whose unique key is free is an ordinary job, so that goes for unique keys too.
func (h *backlogHistory) checkBlocked(j *backlogJob) {
	read := h.availableFor(h.atInstanceSince(j), settleTime)
	turns := map[string]int{}
	for _, o := range h.jobs {
		if o.task == ordinary || o.instance != j.instance || o.start <= read || o.start >= j.start {
			continue
		}
		if h.fair || o.task == unique {
			turns[o.key]++
		} else {
			turns[o.task]++
		}
	}
	for name, n := range turns {
		if n > backlogWorkers {
			h.violate("blocked", "%v has waited for %d jobs of %s", j, n, name)
		}
	}
}

func (h *backlogHistory) checkLate(scope []*backlogJob) {
	for from := settleTime; from < last(h.events).end; from += time.Second {
		to := from + lateWindow
		i := slices.IndexFunc(scope, func(j *backlogJob) bool {
			mayBeDropped := h.mayBePurged(j) || j.task == unique
			isWanted := j.runs > 0 || !mayBeDropped
			return isWanted && j.sent < from && min(j.start, j.stopped) > to
		})
		if i < 0 || h.availableFor(from-settleTime, settleTime+lateWindow) > to {
			continue
		}
		if meanRunning(h.jobs, from, to)+meanRunning(h.interrupted, from, to) < backlogWorkers/2 && h.isUnderused(scope, from, to) {
			h.violate("late", "%v waited from %v to %v, while %d jobs of its limit started", scope[i], from, to, starts(scope, from, to))
			return
		}
	}
}

// isUnderused reports whether a limit would have allowed many more starts between two times.
func (h *backlogHistory) isUnderused(scope []*backlogJob, from, to time.Duration) bool {
	limit := slices.Min(h.limits(from-settleTime, to))
	switch scope[0].task {
	case limited:
		return float64(starts(scope, from, to)) < float64(limit)*(to-from).Seconds()/2
	case quota:
		return starts(scope, from-quotaPeriod-settleTime, to) < limit
	case serial:
		interrupted := filter(h.interrupted, func(j *backlogJob) bool { return j.key == scope[0].key })
		return meanRunning(scope, from, to)+meanRunning(interrupted, from, to) < 0.5
	case unique:
		return meanRunning(scope, from, to) == 0
	}
	return true
}

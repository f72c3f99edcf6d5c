package combination

import (
	"fmt"
	"math/bits"
	"slices"
	"time"
)

// The checker is a pure function of a scenario and its record. It imports nothing of the
// runtime: what it expects comes from the manual.

const (
	maxIdle       = 8 * time.Second  // a worker may be idle this long while a job waits
	maxLateStart  = 3 * time.Second  // between the runtime's expiry check and the start event
	throttleReset = 45 * time.Second // docs/throttles.md: how long a killed instance keeps its share
	// docs/reference/delays.md: how late delayed jobs can be after RabbitMQ was killed, with the advised setting.
	delaysResume = 10 * time.Second

	// docs/reference/worker-protocol.md: all headers of a task must fit into a frame header of this size.
	maxWorkerHeader = 64 << 10
	// docs/reference/dead-letters.md, x-stripped: a longer header is removed when a message is republished.
	maxCopiedHeader = 96 << 10
)

type violation struct{ rule, text string }

// check returns every violation of a rule.
func check(s *scenario, r *record) []violation {
	a := analyze(s, r)
	var found []violation
	for _, key := range a.unknown {
		found = append(found, violation{"outcome", fmt.Sprintf("no job has the key %q", key)})
	}
	for _, rule := range []struct {
		name string
		job  func(h *history) string // returns what is wrong with one job, or ""
		all  func() string           // returns the first violation in the scenario, or ""
	}{
		{name: "outcome", job: a.checkOutcome},
		{name: "duplicates", job: a.checkDuplicates},
		{name: "attempts", job: a.checkAttempts},
		{name: "replies", job: a.checkReplies},
		{name: "payload", job: a.checkPayload},
		{name: "start", job: a.checkStart},
		{name: "record", job: a.checkRecord},
		{name: "unique", job: a.checkUnique},
		{name: "concurrency", all: a.checkConcurrency},
		{name: "rate", all: a.checkRate},
		{name: "pause", all: a.checkPause},
		{name: "order", all: a.checkOrder},
		{name: "idle", all: a.checkIdle},
	} {
		if rule.all != nil {
			if text := rule.all(); text != "" {
				found = append(found, violation{rule.name, text})
			}
			continue
		}
		for _, h := range a.histories {
			if text := rule.job(h); text != "" {
				found = append(found, violation{rule.name, fmt.Sprintf("%s %s [%v]", h.Key, text, h)})
			}
		}
	}
	return append(found, a.checkLog()...)
}

// checkOutcome: a job succeeds, becomes a dead letter or expires, and it does the one that
// the scenario planned.
func (a *analysis) checkOutcome(h *history) string {
	done, dead := h.firstSuccess() != nil, len(h.dead) > 0
	switch {
	case !h.sent() && (len(h.runs) > 0 || dead || h.left > 0):
		return "exists although the job that sends it did not succeed"
	case !h.sent(), !done && !dead && a.states[h.Key] == "dropped": // see checkUnique
		return ""
	case !done && !dead && h.left > 0:
		return "is still on the broker"
	case !done && !dead && !a.revoked(h) && !a.mayExpire(h) && (h.parent == nil || !a.delayed(h.parent)):
		return "is lost"
	case a.delayed(h):
		return ""
	case done && h.deadReason != "":
		return "succeeded, want a dead letter with the reason " + h.deadReason
	case done && dead && a.copies(h, len(a.journal)) == 1 && h.lostRuns() == 0:
		return "succeeded and is also a dead letter"
	}
	for _, d := range h.dead {
		if !a.mayBeDead(h, d.reason) {
			return fmt.Sprintf("is a dead letter with the reason %q, want %q", d.reason, h.deadReason)
		}
	}
	return ""
}

// revoked reports whether the job is a Celery task that was cancelled while it ran. By
// docs/celery.md it is then revoked and does not become a dead letter.
func (a *analysis) revoked(h *history) bool {
	return a.has(celery) && h.deadReason == "cancelled" && len(h.runs) > 0 && h.runs[len(h.runs)-1].result() == "interrupted"
}

func (a *analysis) mayExpire(h *history) bool {
	return h.published != nil && h.published.Expires != 0 && h.published.Expires <= a.journal[len(a.journal)-1].Time
}

func (a *analysis) mayBeDead(h *history, reason string) bool {
	switch {
	case reason == "":
		return false
	case reason == h.deadReason:
		return true
	case reason == "expired": // it had failed before, here by the death of its worker
		return a.mayExpire(h) && (h.lostRuns() > 0 || a.has("worker kill"))
	case reason == "discarded" && a.has(celery): // Celery reports each final failure as permanent
		return slices.Contains([]string{"max_attempts", "timeout", "worker_lost"}, h.deadReason)
	case reason == "discarded":
		stripped := h.header > maxCopiedHeader && a.copies(h, len(a.journal)) > 1 // a second message may have lost the header, and run
		return h.header > maxWorkerHeader && (len(h.runs) == 0 || stripped)
	}
	return false
}

// checkDuplicates: an attempt runs again only after a snooze or a fault that explains it.
func (a *analysis) checkDuplicates(h *history) string {
	if a.delayed(h) {
		return ""
	}
	runs := map[int]int{} // by attempt, without those that have a reason to be repeated
	for _, r := range h.runs {
		if n := runs[r.start.Attempt]; n >= a.copiesOfAttempt(h, r.start.Attempt, r.from) {
			return fmt.Sprintf("ran attempt %d again, and no fault explains it", r.start.Attempt)
		}
		if !r.lost && r.result() != "snooze" {
			runs[r.start.Attempt]++
		}
	}
	copies := a.copies(h, len(a.journal))
	crashes := maxLost + max(bits.Len(uint(a.concurrency))-2, 0) // the crashes while its group is halved count as one
	switch {
	case len(h.dead) > copies:
		return fmt.Sprintf("has %d dead letters", len(h.dead))
	case h.left > 0 && copies == 1 && (len(h.dead) > 0 || h.firstSuccess() != nil):
		return "has ended, and is still on the broker"
	case h.deadReason == "worker_lost" && copies == 1 && len(h.runs) > crashes:
		return fmt.Sprintf("crashed %d workers, want at most %d", len(h.runs), crashes)
	}
	return ""
}

// checkAttempts: a job uses one attempt for each failure in its plan, and none for anything
// that happens around it.
func (a *analysis) checkAttempts(h *history) string {
	if a.delayed(h) || len(h.runs) == 0 {
		return ""
	}
	highest := 0
	for _, r := range h.runs {
		if r.start.Attempt > min(highest+1, len(h.Plan)) {
			return fmt.Sprintf("lost an attempt: it ran as attempt %d", r.start.Attempt)
		}
		highest = max(highest, r.start.Attempt)
	}
	if len(h.dead) > 0 && highest < len(h.Plan) {
		return fmt.Sprintf("is a dead letter after %d of %d attempts", highest, len(h.Plan))
	}
	return ""
}

// checkReplies: a caller gets one reply, which says how the job or its chain ended.
func (a *analysis) checkReplies(h *history) string {
	if !h.call || !h.sent() {
		if len(h.replies) > 0 {
			return "has a reply, but is not a call"
		}
		return ""
	}
	last, delayed := h, a.delayed(h)
	for last.next != nil && last.firstSuccess() != nil {
		last = a.byKey[last.next.Key]
		delayed = delayed || a.delayed(last)
	}
	switch {
	case len(h.replies) == 0:
		return "has no reply"
	case len(h.replies) > a.copies(h, len(a.journal)):
		return fmt.Sprintf("has %d replies", len(h.replies))
	case delayed:
		return ""
	}
	for _, r := range h.replies {
		if !a.matches(last, r) {
			return fmt.Sprintf("has the reply %q with the result %q, which is not how %s ended", r.State, r.Result, last.Key)
		}
	}
	return ""
}

func (a *analysis) matches(h *history, r reply) bool {
	switch r.State {
	case "done":
		return h.firstSuccess() != nil && r.Result == h.Key
	case "failed", "cancelled":
		return slices.ContainsFunc(h.dead, func(d deadLetter) bool { return (d.reason == "cancelled") == (r.State == "cancelled") })
	case "expired":
		return a.mayExpire(h) && (h.firstSuccess() == nil || h.lostRuns() > 0 || a.copies(h, len(a.journal)) > 1)
	}
	return false
}

// checkPayload: each run gets the whole body and header, and a step of a chain gets the
// result of the previous step.
func (a *analysis) checkPayload(h *history) string {
	input := ""
	if h.parent != nil && h.parent.next == h.job && !a.has(celery) {
		input = h.parent.Key
	}
	for _, r := range h.runs {
		e := r.start
		headerOK := e.Header == h.header || h.parent != nil || h.header > maxCopiedHeader && e.Header == 0
		if e.Body != h.Body || !headerOK || h.parent == nil && e.Tenant != h.tenant || e.Input != input {
			return fmt.Sprintf("received a body of %d bytes, a header of %d bytes, the tenant %q and the input %q", e.Body, e.Header, e.Tenant, e.Input)
		}
	}
	return ""
}

// checkStart: a job does not start before it is due, after it has expired, or after it was
// cancelled in advance.
func (a *analysis) checkStart(h *history) string {
	for _, r := range h.runs {
		if h.neverRuns {
			return "ran although it was expired or cancelled before it was published"
		}
		if p := h.published; p != nil && p.Expires != 0 && a.load.elapsed(p.Expires, r.start.Time) > maxLateStart {
			return fmt.Sprintf("started %v after it expired", r.start.Time.since(p.Expires))
		}
		if h.parent == nil || !h.sent() {
			continue
		}
		sent := h.parent.firstSuccess()
		due := sent.end.Time.add(time.Duration(h.Delay-1) * time.Millisecond) // Node.js truncates times to milliseconds
		if r.from < sent.to || h.Delay > 0 && r.start.Time < due {
			return "started before it was due"
		}
	}
	return ""
}

// changes returns, by position in the journal, the run that starts or ends there. Runs
// without an end are left out, because the journal does not say how long they lasted.
func (a *analysis) changes() map[int]*run {
	at := map[int]*run{}
	for _, r := range a.runs {
		if r.end != nil {
			at[r.from], at[r.to] = r, r
		}
	}
	return at
}

func (a *analysis) throttleKey(r *run) string {
	if a.throttle.perTenant {
		return "the throttle for the tenant " + r.start.Tenant
	}
	return "the throttle"
}

// checkConcurrency: no process, instance or throttle runs more jobs at once than it may.
func (a *analysis) checkConcurrency() string {
	running, workers, changes := map[string]int{}, a.workers, a.changes()
	for i, e := range a.journal {
		if e.Kind == evWorkers {
			workers = e.Workers
		}
		r := changes[i]
		if r == nil {
			continue
		}
		for _, l := range []struct {
			name  string
			limit int
		}{
			{fmt.Sprint("process ", e.PID), a.concurrency},
			{fmt.Sprint("instance ", e.Instance), workers * max(a.concurrency, a.pipeline)},
			{a.throttleKey(r), a.throttle.running},
		} {
			if e.Kind == evEnd {
				running[l.name]--
				continue
			}
			running[l.name]++
			if l.limit > 0 && running[l.name] > l.limit {
				return fmt.Sprintf("line %d: %s runs %d jobs, want at most %d", i+1, l.name, running[l.name], l.limit)
			}
		}
	}
	return ""
}

// checkRate: at most burst jobs start in any burst/rate seconds. A worker writes its start
// event some time after the throttle has admitted the job, so each slot may add one job that
// was admitted before the interval.
func (a *analysis) checkRate() string {
	if a.throttle.rate == 0 {
		return ""
	}
	workers := a.workers
	for _, e := range a.journal {
		workers = max(workers, e.Workers)
	}
	slots := a.instances * workers * max(a.concurrency, a.pipeline)
	period := time.Duration(a.throttle.burst) * time.Second / time.Duration(a.throttle.rate)
	starts := map[string][]micros{}
	for _, r := range a.runs {
		starts[a.throttleKey(r)] = append(starts[a.throttleKey(r)], r.start.Time)
	}
	for name, times := range starts {
		slices.Sort(times)
		for first := range times {
			for last := first; last < len(times); last++ {
				interval := times[last].since(times[first]) + time.Millisecond
				if limit := a.throttle.burst*int(interval/period+1) + slots; last-first+1 > limit {
					return fmt.Sprintf("%s started %d jobs in %v, want at most %d", name, last-first+1, interval, limit)
				}
			}
		}
	}
	return ""
}

// checkPause: a job that is published during a pause does not start before the resume.
func (a *analysis) checkPause() string {
	paused := -1
	for i, e := range a.journal {
		switch h := a.byKey[e.Key]; {
		case e.Kind == evPaused:
			paused = i
		case e.Kind == evResume:
			paused = -1
		case e.Kind == evStart && paused >= 0 && h != nil && h.root().position > paused:
			return fmt.Sprintf("line %d: %s started while the pool was paused", i+1, e.Key)
		}
	}
	return ""
}

// checkIdle: while a job waits and a worker is free, some job starts within maxIdle. Time
// during an operator action or a fault does not count.
func (a *analysis) checkIdle() string {
	running, changes := 0, a.changes()
	var since micros // when the present interval without a start began
	for i, e := range a.journal {
		excused := running >= a.usableSlots() || slices.ContainsFunc(a.spans, func(s span) bool { return s.from < i && i <= s.to })
		if !excused && i > 0 && a.load.elapsed(since, e.Time) > maxIdle {
			if h, ready := a.waitingSince(i, since); h != nil {
				return fmt.Sprintf("line %d: no job started for %v while %s waited and %d jobs ran", i+1, e.Time.since(ready), h.Key, running)
			}
		}
		if excused || i == 0 || e.Kind == evStart {
			since = max(since, e.Time)
		}
		if e.Kind == evDone && e.Name == killInstance && a.has(viaOutbox) {
			since = max(since, e.Time.add(outboxLease))
		}
		if e.Kind == evDone && e.Name == killBroker && a.has(rabbitMQ) {
			since = max(since, e.Time.add(delaysResume))
		}
		if e.Kind == evDone && slices.Contains([]string{killInstance, restartBroker, killBroker}, e.Name) && a.throttle != (throttle{}) {
			since = e.Time.add(throttleReset)
		}
		if changes[i] != nil && e.Kind == evStart {
			running++
		} else if changes[i] != nil {
			running--
		}
	}
	return ""
}

// usableSlots is how many jobs must be running before a waiting job may find no free worker.
// An instance keeps what it has prefetched, so only the workers of one instance count, and a
// suspect takes a whole process. With pipeline set, jobs wait behind a running job on purpose.
func (a *analysis) usableSlots() int {
	switch {
	case a.pipeline > 0:
		return 1
	case a.throttle.running > 0:
		return min(a.workers, a.throttle.running)
	}
	return a.workers
}

// waitingSince returns a job that has not started at a position in the journal and has been
// ready for maxIdle by then, counted from since at the earliest. It also returns from when.
func (a *analysis) waitingSince(position int, since micros) (*history, micros) {
	for _, h := range a.histories {
		next := slices.IndexFunc(h.runs, func(r *run) bool { return r.from >= position })
		var ready micros
		switch {
		case next < 0 || !h.sent():
			continue
		case next > 0 && h.runs[next-1].end != nil:
			ready = h.runs[next-1].end.Time
		case next > 0:
			ready = h.runs[next-1].start.Time.add(2 * a.timeout)
		case h.published != nil:
			ready = h.published.Time
		default:
			ready = h.parent.firstSuccess().end.Time
		}
		if ready = max(ready, since).add(a.deferral(h)); a.load.elapsed(ready, a.journal[position].Time) > maxIdle {
			return h, ready
		}
	}
	return nil, 0
}

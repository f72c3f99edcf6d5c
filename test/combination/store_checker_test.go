package combination

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// This file has the checker's rules for the job store, and their planted violations.

// maxDeferral is the longest delay of a job whose id or unique key is in use, by docs/store.md.
const maxDeferral = 10 * time.Second

func isFinal(state string) bool {
	return slices.Contains([]string{"done", "failed", "cancelled", "expired", "dropped"}, state)
}

// recoveryTime is the longest that the store may hold a job back.
func (s *scenario) recoveryTime() time.Duration {
	if s.has(jobStore) {
		return storeLease + maxDeferral
	}
	return 0
}

// deferral is how long a job may wait although a worker is free.
func (a *analysis) deferral(h *history) time.Duration {
	if h.unique != "" || len(a.disconnects(h)) > 0 || h.outbox && a.has(postgres) && slices.ContainsFunc(a.spans, func(s span) bool { return s.name == outage }) {
		return a.recoveryTime()
	}
	return 0
}

// checkRecord: a job ends with a final record that agrees with its outcome, and does not start
// again once the record says done.
func (a *analysis) checkRecord(h *history) string {
	state := a.states[h.Key]
	if i := slices.IndexFunc(h.runs, func(r *run) bool { return r.from > h.doneAt }); h.doneAt > 0 && i >= 0 {
		return fmt.Sprintf("started again after its record said done in line %d", h.doneAt+1)
	}
	switch {
	case h.doneAt > 0 && state != "done":
		return fmt.Sprintf("had the record done, and now has %q", state)
	case !a.has(jobStore), h.left > 0: // the other rules judge a message that is still on the broker
	case h.event: // a record with eventID would break the rule outcome
	case !h.sent() && state != "":
		return fmt.Sprintf("was never sent, and has the record %q", state)
	case !h.sent(), state == "" && h.parent != nil && a.delayed(h.parent):
	case !isFinal(state):
		return fmt.Sprintf("has the record %q, want a final one", state)
	case state == "done" && h.firstSuccess() == nil, state != "done" && state != "dropped" && !a.matches(h, reply{State: state}):
		return fmt.Sprintf("has the record %q, which is not how it ended", state)
	}
	return ""
}

// checkUnique: a job does not overlap with another that has its key. It is dropped only if such a job
// has started after it was sent and has succeeded, and never if a caller waits for it.
func (a *analysis) checkUnique(h *history) string {
	covered := false
	for _, r := range a.runs {
		other := a.byKey[r.start.Key]
		if h.unique == "" || other == nil || other == h || other.unique != h.unique || r.end == nil {
			continue
		}
		covered = covered || r.result() == "ok" && h.published != nil && r.start.Time > h.published.Time.add(-h.age)
		startsDuring := func(own *run) bool { return r.from < own.from && own.from < r.to }
		if slices.ContainsFunc(h.runs, startsDuring) && !a.load.frozen(r.start.Time, r.end.Time) { // a frozen instance loses its lease
			return "started while " + other.Key + " ran, which has the same key"
		}
	}
	if a.states[h.Key] == "dropped" && (!covered || h.call) {
		return "was dropped although no other job has done its work"
	}
	return ""
}

// recorded gives the example a store in which the job has this state.
func (e *example) recorded(j *job, state string) {
	if e.states == nil {
		e.features, e.states = append(e.features, jobStore), map[string]string{}
	}
	e.states[j.Key] = state
	if state == "done" {
		e.add(event{Kind: evRecord, Key: j.Key})
	}
}

func TestStoreChecker(t *testing.T) {
	checkPlanted(t, []planted{
		{"done", "", func(e *example) { e.succeed(e.a); e.recorded(e.a, "done") }},
		{"no record", "record", func(e *example) { e.succeed(e.a, e.b); e.recorded(e.a, "done") }},
		{"acked before the outcome was written", "record", func(e *example) { e.succeed(e.a); e.fault(killInstance); e.recorded(e.a, "running") }},
		{"event without a record", "", func(e *example) { e.b.event = true; e.succeed(e.a, e.b); e.recorded(e.a, "done") }},
		{"event with a record", "outcome", func(e *example) { e.a.event = true; e.succeed(e.a); e.recorded(&job{Key: eventID}, "failed") }},
		{"wrong state", "record", func(e *example) { e.succeed(e.a); e.recorded(e.a, "failed") }},
		{"done without a run", "record", func(e *example) { e.a.expires = -time.Second; e.publish(e.a); e.recorded(e.a, "done") }},
		{"record of a job that was never sent", "record", func(e *example) { e.recorded(e.a, "expired") }},
		{"runs again before it is done", "", func(e *example) {
			e.succeed(e.a)
			e.fault(killInstance)
			e.run(e.a, 1, 2, "ok")
			e.recorded(e.a, "done")
		}},
		{"runs again after it is done", "record", func(e *example) {
			e.succeed(e.a)
			e.fault(killInstance)
			e.recorded(e.a, "done")
			e.run(e.a, 1, 2, "ok")
		}},
		{"done is replaced", "record", func(e *example) {
			e.a.unique, e.b.unique, e.a.age = "k", "k", time.Minute
			e.succeed(e.a, e.b)
			e.recorded(e.a, "done")
			e.recorded(e.b, "done")
			e.recorded(e.a, "dropped")
		}},

		{"different keys overlap", "", func(e *example) { e.a.unique, e.b.unique = "k", "l"; e.overlap(1, 2) }},
		{"equal keys overlap", "unique", func(e *example) { e.a.unique, e.b.unique = "k", "k"; e.overlap(1, 2) }},
		{"dropped after a later run", "", func(e *example) {
			e.a.unique, e.b.unique = "k", "k"
			e.publish(e.b)
			e.succeed(e.a)
			e.recorded(e.a, "done")
			e.recorded(e.b, "dropped")
		}},
		{"dropped after an earlier run", "unique", func(e *example) {
			e.a.unique, e.b.unique = "k", "k"
			e.succeed(e.a)
			e.publish(e.b)
			e.recorded(e.a, "done")
			e.recorded(e.b, "dropped")
		}},
	})
}

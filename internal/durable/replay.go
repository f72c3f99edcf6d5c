package durable

import (
	"encoding/json"
	"math"
	"slices"
	"strings"
)

// This file decides which failed steps the replay of a dead letter tries again.

// Replay describes how a job has come to run again.
type Replay struct {
	Count     int  // how often it has been replayed
	SentAgain bool // it was sent again with the id of its dead letter
	Forced    bool // the operator wants all failed and cancelled steps to run again
}

// Follows reports whether the row is a failure from before the replay.
func (p Replay) Follows(r Row) (f Failure, ok bool) {
	if f, ok = failureOf(r); !ok {
		return f, false
	}
	return f, p.SentAgain || p.Count > f.Replays
}

// hasRecorded reports whether the row is a failure from a run of this replay.
func (p Replay) hasRecorded(r Row) bool {
	f, ok := failureOf(r)
	return ok && f.Replays == p.Count
}

func failureOf(r Row) (f Failure, ok bool) {
	ok = r.Kind == KindFailure && json.Unmarshal(r.Value, &f) == nil
	return f, ok
}

// Forgets returns a function that reports whether the replay deletes a row, or nil if it deletes none. A failure
// stays if a step or a child job began after it, because that may have been a refund. kept is the number of the
// last failure that stays.
func (p Replay) Forgets(rows []Row) (forgets func(Row) bool, kept int) {
	if p.Count == 0 && !p.SentAgain {
		return nil, 0
	}
	// A duplicate of a forced replay must keep the failures that the replay's first run has handled.
	forced := p.Forced && !slices.ContainsFunc(rows, p.hasRecorded)
	handled := 0
	if !forced {
		handled = lastBeginning(rows)
	}
	steps := map[string]bool{}
	first := math.MaxInt
	for _, r := range rows {
		if _, earlier := p.Follows(r); earlier && r.Number > handled {
			steps[r.Name] = true
			first = min(first, r.Number)
		} else if r.Kind == KindFailure {
			kept = max(kept, r.Number)
		}
	}
	if forced {
		first = 0
	} else if len(steps) == 0 {
		return nil, kept
	}
	return func(r Row) bool {
		if IsStoppedStep(r.Name) {
			return r.Number > first
		}
		return steps[stepOf(r)]
	}, kept
}

// lastBeginning returns the highest number of a row that may have existed when a step or a child job began.
func lastBeginning(rows []Row) (last int) {
	began := map[string]int{}
	for _, r := range rows {
		before := r.Number - 1
		if r.Kind == KindBegan {
			before = r.Number
		}
		switch step := stepOf(r); {
		case r.Kind == KindSent, r.Kind == "gather":
			last = max(last, before)
		case step != "" && !IsStoppedStep(step):
			if earlier, seen := began[step]; !seen || before < earlier {
				began[step] = before
			}
		}
	}
	for _, n := range began {
		last = max(last, n)
	}
	return last
}

// stepOf returns the name of the step that a row belongs to, or "".
func stepOf(r Row) string {
	switch r.Kind {
	case "step", KindFailure, KindBegan:
		return r.Name
	case KindRetry, KindSnooze:
		return r.Name[:max(strings.LastIndex(r.Name, "/"), 0)]
	}
	return ""
}

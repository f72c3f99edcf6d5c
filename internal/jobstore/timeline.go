package jobstore

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/magne-actors/magne-actors/internal/durable"
)

// This file describes the steps of a job for people and for the senders of signals.

// TimelineEntry is a step, or all members of a gather. Such an entry has the kind StepGather. It is
// waiting while a member is, and has timed out if a member has.
type TimelineEntry struct {
	Step
	Members, Ended int
}

// Timeline returns the steps of a Record with one entry for each gather, in the place of its first member.
func Timeline(steps []Step) (entries []TimelineEntry) {
	gathers := map[string]int{}
	for _, s := range steps {
		if durable.IsHiddenBranchesNote(s.Name, s.Value) {
			continue
		}
		if s.Kind != StepMember {
			entries = append(entries, TimelineEntry{Step: s})
			continue
		}
		name := s.Name[:max(strings.LastIndex(s.Name, "/"), 0)]
		if _, known := gathers[name]; !known {
			gathers[name] = len(entries)
			entries = append(entries, TimelineEntry{Step: Step{StepKey: StepKey{name, StepGather}, State: StepDone}})
		}
		e := &entries[gathers[name]]
		e.Members = e.Members + 1
		e.At = s.At
		if s.State == StepDone {
			e.Ended++
		} else if e.State != StepWaiting {
			e.State = s.State
			e.Due = s.Due
		}
	}
	return entries
}

// omitted replaces a value that is too long for a Record. It is not JSON.
const omitted = "…"

// addTimeline sets the steps of r from the record found.
func (s *Store) addTimeline(ctx context.Context, r *Record, found *row) error {
	value := fmt.Sprintf("CASE WHEN length(value) > %d AND name NOT LIKE 'wait:%%' AND name NOT LIKE 'round:%%' THEN '%s' ELSE value END", maxArgs, omitted)
	rows, now, err := s.readRows(ctx, value, "job = $1 AND "+notReplaced, found.key)
	if err != nil {
		return fmt.Errorf("store: read the steps of job %q: %w", r.ID, err)
	}
	r.Steps = slices.DeleteFunc(stepsOf(rows, now), func(s Step) bool { return s.Kind == StepGather })
	for i := range r.Steps {
		if v := r.Steps[i].Value; len(v) > utf8.UTFMax*maxArgs || string(v) == omitted {
			r.Steps[i].Value = nil
		}
	}
	return nil
}

// stepsOf returns the steps in the order of their times, without the rows that only the runtime needs.
func stepsOf(rows []durable.Row, now int64) (all []Step) {
	isDurable := slices.ContainsFunc(rows, func(r durable.Row) bool { return r.Kind == durable.KindRound })
	var unread []durable.Signal
	if isDurable {
		inbox, _ := durable.NewInbox(rows, nil, now)
		unread = inbox.Unread()
	}
	slices.SortFunc(rows, func(a, b durable.Row) int {
		return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Number, b.Number), cmp.Compare(columnOf(a), columnOf(b)))
	})
	for _, r := range rows {
		switch r.Kind {
		case durable.KindRound, durable.KindInbox, durable.KindSent, durable.KindHook:
		default:
			if !r.IsBookkeeping() && (!isDurable || r.Kind != string(StepSignal)) {
				all = append(all, stepOf(r, now))
			}
		}
	}
	for _, s := range unread {
		all = append(all, Step{StepKey: StepKey{s.Name, StepSignal}, State: durable.StateUnread, At: time.UnixMilli(s.Row.At).UTC(), Value: s.Value})
	}
	return all
}

func stepOf(r durable.Row, now int64) Step {
	s := Step{StepKey: StepKey{r.Name, StepKind(r.Kind)}, State: StepDone, At: time.UnixMilli(r.At).UTC(), Value: r.Value}
	switch r.Kind {
	case durable.KindWait:
		var taken durable.Taken
		_ = json.Unmarshal(r.Value, &taken) // an open wait has no value
		s.Kind = StepSignal
		s.Value = taken.Value
	case durable.KindFailure:
		s.Kind = StepFunction
		s.State = durable.StateFailed
	case durable.KindSnooze:
		s.Kind = durable.KindRetry
	}
	switch {
	case r.Open:
		s.State = StepWaiting
		s.Due = time.UnixMilli(r.Due).UTC()
		s.Left = time.Duration(r.Due-now) * time.Millisecond
	case s.Value == nil && s.Kind != StepSleep && s.Kind != durable.KindRetry:
		s.State = StepTimedOut
	}
	return s
}

// addWaits says in r what the record found waits for, if it is suspended.
func (s *Store) addWaits(ctx context.Context, r *Record, found *row) error {
	if found.State != Waiting || !found.isSuspended() {
		return nil
	}
	rows, _, err := s.readRows(ctx, "NULL", "job = $1 AND value IS NULL AND claim = (SELECT claim FROM magne_job WHERE id = $1) ORDER BY number", found.key)
	if err != nil {
		return fmt.Errorf("store: read the waits of job %q: %w", r.ID, err)
	}
	for _, row := range rows {
		for _, k := range waitsOf(row) {
			if !slices.Contains(r.WaitsFor, k) {
				r.WaitsFor = append(r.WaitsFor, k)
			}
		}
	}
	return nil
}

// waitsOf returns what an open row waits for, with the names that a sender of signals must use.
func waitsOf(r durable.Row) (all []StepKey) {
	parent := r.Name[:max(strings.LastIndex(r.Name, "/"), 0)]
	switch r.Kind {
	case string(StepMember):
		return []StepKey{{parent, StepGather}}
	case durable.KindRetry, durable.KindSnooze:
		return []StepKey{{parent, durable.KindRetry}}
	case durable.KindWait:
		for _, name := range durable.SignalNames(r.Name) {
			all = append(all, StepKey{name, StepSignal})
		}
		return all
	}
	return []StepKey{{r.Name, StepKind(r.Kind)}}
}

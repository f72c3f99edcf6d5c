package durable

import (
	"cmp"
	"slices"
)

// This file finds the order in which the steps and waits of a job have ended.

// Order returns the operations that have ended. With onlySignals, it returns only the waits for signals.
func Order(rows []Row, onlySignals bool) []string {
	var numbered, timed []Row
	for _, r := range rows {
		switch {
		case r.Open, onlySignals && r.Kind != KindWait, requestOf(r.Kind) == "":
		case r.hasNumberOfEnd():
			numbered = append(numbered, r)
		default:
			timed = append(timed, r)
		}
	}
	slices.SortFunc(numbered, func(a, b Row) int { return cmp.Or(cmp.Compare(a.Number, b.Number), cmp.Compare(a.Name, b.Name)) })
	slices.SortFunc(timed, func(a, b Row) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Number, b.Number)) })
	order := make([]string, 0, len(numbered)+len(timed))
	add := func(r Row) { order = append(order, Operation(requestOf(r.Kind), r.Name)) }
	for _, r := range numbered {
		for len(timed) > 0 && !timed[0].EndedAfter(r) {
			add(timed[0])
			timed = timed[1:]
		}
		add(r)
	}
	for _, r := range timed {
		add(r)
	}
	return order
}

// hasNumberOfEnd is false for a wait that has ended between two runs, and for some stored waits. It still has the
// due time and the number with which it began.
func (r Row) hasNumberOfEnd() bool { return r.Due == 0 }

// EndedAfter reports whether a wait has ended after another row was written.
func (r Row) EndedAfter(other Row) bool {
	if r.Number > other.Number {
		return true
	}
	return !r.hasNumberOfEnd() && r.At > other.At
}

// requestOf returns the kind of request whose outcome a row of this kind is, or "".
func requestOf(kind string) string {
	switch kind {
	case "step", "sleep", KindWait:
		return kind
	case KindFailure:
		return "step"
	case KindGathered:
		return "gather"
	}
	return ""
}

package durable

import (
	"cmp"
	"slices"
)

// Unmatched has the rows of the child jobs that earlier runs have sent and this run has not, by task. An SDK
// derives a child's id from its arguments, so a child whose arguments differ from run to run is among them.
type Unmatched map[string][]Row

// Add adds a row of the kind KindSent.
func (u Unmatched) Add(sent Row) {
	task, _ := Unpair(sent.Name)
	i, _ := slices.BinarySearchFunc(u[task], sent, func(a, b Row) int { return cmp.Compare(a.Number, b.Number) })
	u[task] = slices.Insert(u[task], i, sent)
}

// Take reports whether a child job with a new id is one of them, and removes that one. wait is the last wait
// before the child, or zero. A job that was sent before that wait ended is another job.
func (u Unmatched) Take(task string, wait Row) bool {
	i := slices.IndexFunc(u[task], func(sent Row) bool { return !wait.EndedAfter(sent) })
	if i >= 0 {
		u[task] = slices.Delete(u[task], i, i+1)
	}
	return i >= 0
}

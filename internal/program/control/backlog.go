package control

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// Backlog counts the jobs of a queue that wait in the job store, by the name of their limit.
type Backlog map[string]int64

// Total returns the number of jobs.
func (b Backlog) Total() (jobs int64) {
	for _, n := range b {
		jobs += n
	}
	return jobs
}

// Limits returns the names of the limits, the one with the most jobs first.
func (b Backlog) Limits() []string {
	return slices.SortedFunc(maps.Keys(b), func(x, y string) int { return cmp.Or(cmp.Compare(b[y], b[x]), cmp.Compare(x, y)) })
}

// LimitText returns the words for a limit that follow "waits for".
func LimitText(name string) string {
	if task, unique := strings.CutPrefix(name, jobrecord.LimitUnique); unique {
		return "a unique key of the task " + task
	}
	if name == jobrecord.LimitFair {
		return "a turn in fair queuing"
	}
	return "the throttle " + name
}

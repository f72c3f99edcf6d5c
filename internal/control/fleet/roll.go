package fleet

import (
	"reflect"
	"time"
)

// roll is what a leader has heard of each member, by its id. Its times are monotonic.
type roll map[string]*attendance

type attendance struct {
	report  *report // nil: only the leader before has heard of it
	heard   time.Time
	awaited bool // it was a member of that leader, and has not answered this one yet
}

// enter notes a report, unless a later one has overtaken it. It is news if it changes
// who is there with what.
func (r roll) enter(next *report, epoch int64, now time.Time) (news bool) {
	a := r[next.ID]
	if a == nil {
		a = &attendance{}
		r[next.ID] = a
	}
	if a.report != nil && a.report.Seq >= next.Seq {
		return false
	}
	news = a.report == nil || a.report.Bye != next.Bye || !reflect.DeepEqual(a.report.Offer, next.Offer)
	if a.awaited && (next.Heard == epoch || next.Bye) {
		a.awaited, news = false, true
	}
	a.report, a.heard = next, now
	return news
}

// await gives a member of the leader before its time to report.
func (r roll) await(id string, now time.Time) {
	if r[id] == nil {
		r[id] = &attendance{}
	}
	r[id].heard, r[id].awaited = now, !r[id].left()
}

func (a *attendance) left() bool { return a.report != nil && a.report.Bye }

// excuse has the silence of all begin now.
func (r roll) excuse(now time.Time) {
	for _, a := range r {
		a.heard = now
	}
}

// complete reports whether nobody is awaited.
func (r roll) complete() bool {
	for _, a := range r {
		if a.awaited {
			return false
		}
	}
	return true
}

// present is the reports of those who are there.
func (r roll) present() (all []*report) {
	for _, a := range r {
		if a.report != nil && !a.left() {
			all = append(all, a.report)
		}
	}
	return all
}

package web

import (
	"cmp"
	"net/url"
	"strings"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/control"
)

// tab selects the records of one state, or the waiting records of one kind. The zero value selects all records.
type tab struct {
	state jobstore.State
	kind  jobrecord.WaitingKind
}

// mainTabs returns the tabs of the Jobs view that appear even without jobs.
func mainTabs() []tab {
	return []tab{
		{jobstore.Waiting, jobrecord.WaitingQueued},
		{jobstore.Waiting, jobrecord.WaitingScheduled},
		{state: jobstore.Running},
		{jobstore.Waiting, jobrecord.WaitingRetrying},
		{state: jobstore.Done},
		{state: jobstore.Failed},
	}
}

// allTabs returns the main tabs, and then the others. Each record is under one of them.
func allTabs() []tab {
	return append(mainTabs(),
		tab{jobstore.Waiting, jobrecord.WaitingThrottled}, tab{jobstore.Waiting, jobrecord.WaitingSuspended}, tab{jobstore.Waiting, jobrecord.WaitingSignalled},
		tab{state: jobstore.Cancelled}, tab{state: jobstore.Expired}, tab{state: jobstore.Dropped})
}

// tabOf returns the tab that a query selects. The store refuses an invalid state.
func tabOf(q url.Values) tab {
	name := strings.TrimSpace(q.Get("state"))
	for _, t := range allTabs() {
		if t.name() == name {
			return t
		}
	}
	return tab{state: jobstore.State(name)}
}

func (t tab) name() string { return cmp.Or(string(t.kind), string(t.state)) }

// includes reports whether t selects the waiting records of a kind.
func (t tab) includes(kind jobrecord.WaitingKind) bool {
	return t.state == "" || t == tab{state: jobstore.Waiting} || t.kind == kind
}

// tone returns the CSS class for the jobs of the tab.
func (t tab) tone() string {
	switch {
	case t.state == jobstore.Failed:
		return "bad"
	case t.kind == jobrecord.WaitingRetrying, t.state == jobstore.Expired:
		return "warn"
	case t.state == jobstore.Running:
		return "active"
	case t.state == jobstore.Done:
		return "good"
	default:
		return "idle"
	}
}

// tabLink is a tab as the view shows it.
type tabLink struct {
	Name, Tone, Link, Count string
	Current                 bool
}

// tabLinks returns the links to the tabs. They keep the other filters of q.
func (v *jobsView) tabLinks(q url.Values, records recordCounts) []tabLink {
	selected := tabOf(q)
	q.Del("after")
	q.Del("state")
	links := []tabLink{{Name: "All", Link: strings.TrimSuffix("jobs?"+q.Encode(), "?"), Current: selected == tab{}}}
	for i, t := range allTabs() {
		q.Set("state", t.name())
		link := tabLink{Name: display.Capital(t.name()), Tone: "idle", Link: "jobs?" + q.Encode()}
		link.Current = selected == t || selected == tab{state: t.state}
		n, known := records.of(t)
		more, partial := v.Unlisted.of(t)
		link.Count = control.Queued{Jobs: n + more, Partial: partial || !known}.String()
		if known && records.isCapped(t.state) {
			link.Count += "+"
		}
		if t.kind == jobrecord.WaitingScheduled && link.Count == "0" { // there may be delayed jobs without a record
			link.Count = "?"
		}
		if n > 0 {
			link.Tone = t.tone()
		}
		needsStore := t.kind != jobrecord.WaitingQueued && t.kind != jobrecord.WaitingScheduled
		appears := i < len(mainTabs()) || link.Count != "0" || t == selected
		if appears && (v.HasStore || !needsStore) {
			links = append(links, link)
		}
	}
	return links
}

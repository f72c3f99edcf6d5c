package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/units"
	"github.com/magne-actors/magne-actors/store"
)

const (
	// storeTimeout is shorter than the time for which page.js waits for a refresh, so that a slow
	// database is not shown as an unreachable instance.
	storeTimeout = 5 * time.Second
	// countTimeout is how long the Jobs view waits for its counts, before it shows the list without them.
	countTimeout = 2 * time.Second
	// refreshPerQueryTime limits an open Jobs view to about 2% of one database connection's time.
	refreshPerQueryTime = 50
)

// jobsView is the data of the Jobs view: one page of the records that match the filters.
type jobsView struct {
	HasStore bool
	Query    url.Values // the filters as the user entered them
	Filtered bool
	States   []stateLink
	Rows     []jobRecord
	Bulk     bulk
	Failure  string
	queueCounts
	// Links to other pages, or "".
	First, Next string
}

// stateLink is a link that filters the list by a state, or shows all states.
type stateLink struct {
	Name, Tone, Link string
	Count            string // empty if it is not known
	Current          bool
}

func (p *Page) jobs(f *frame, r *http.Request) any {
	f.Title = "Jobs"
	q := r.URL.Query()
	filter, err := filterOf(q, f)
	v := &jobsView{HasStore: p.o.Source.Jobs != nil, Query: q, queueCounts: queueCountsOf(f, filter)}
	if !v.HasStore {
		return v
	}
	v.Filtered = err != nil || filter != store.Filter{After: filter.After}
	var page store.Page
	var counts map[store.State]int
	var waiting string
	if err == nil {
		begin := time.Now()
		page, counts, err = p.readJobs(r.Context(), filter)
		if counts != nil {
			waiting = p.otherWaiting(r.Context(), &v.queueCounts, filter.Queue, counts[store.Waiting])
		}
		f.extraRest = refreshPerQueryTime * time.Since(begin)
		if err != nil && !f.showsErrors {
			err = errors.New("the job store could not be read: " + hidden)
		}
	}
	v.Bulk = bulkOf(r.URL.Query(), filter, counts)
	p.excludeRevoked(r.Context(), &v.Bulk, filter)
	v.States = stateLinks(r.URL.Query(), counts, waiting)
	if err != nil {
		v.Failure = sentence(strings.TrimPrefix(err.Error(), "store: "))
	}
	for _, record := range page.Jobs {
		v.Rows = append(v.Rows, visibleRecord(f, record))
	}
	link := r.URL.Query()
	link.Del("after")
	if filter.After != "" {
		v.First = "jobs?" + link.Encode()
	}
	link.Set("after", page.Next)
	if page.Next != "" {
		v.Next = "jobs?" + link.Encode()
	}
	return v
}

// readJobs returns one page of records, and the counts by state. The counts are nil if they take too
// long, as they may with a text search in a large store.
func (p *Page) readJobs(ctx context.Context, filter store.Filter) (store.Page, map[store.State]int, error) {
	listing, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	page, err := p.o.Source.Jobs.List(listing, filter)
	if err != nil {
		return page, nil, err
	}
	counting, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	counts, _ := p.o.CountJobs(counting, filter) // the list is useful without them
	return page, counts, nil
}

// stateLinks returns the links for all states and for each state. They keep the other filters of q. waiting is
// the count to show for that state.
func stateLinks(q url.Values, counts map[store.State]int, waiting string) []stateLink {
	current := store.State(q.Get("state"))
	q.Del("after")
	q.Del("state")
	all := []stateLink{{Name: "All", Link: strings.TrimSuffix("jobs?"+q.Encode(), "?"), Current: current == ""}}
	total := 0
	capped := false
	for _, state := range store.States() {
		q.Set("state", string(state))
		n := counts[state]
		link := stateLink{Name: display.Capital(string(state)), Tone: "idle", Link: "jobs?" + q.Encode(), Current: state == current}
		total = total + n
		capped = capped || n >= store.MaxCount
		if counts != nil {
			link.Count = countText(n, n >= store.MaxCount)
			all[0].Count = countText(total, capped)
		}
		if state == store.Waiting {
			link.Count = waiting
		}
		if n > 0 && link.Count != "0" {
			link.Tone = stateTone(state)
		}
		all = append(all, link)
	}
	return all
}

func countText(n int, orMore bool) string {
	if orMore {
		return display.Number(n) + "+"
	}
	return display.Number(n)
}

// filterOf returns the filter that a query describes. It refuses a text search for a visitor who may
// not see bodies, because the matches would reveal their content.
func filterOf(q url.Values, f *frame) (store.Filter, error) {
	field := func(name string) string { return strings.TrimSpace(q.Get(name)) }
	filter := store.Filter{
		State: store.State(field("state")), Queue: field("queue"), Task: field("task"), IDPrefix: field("prefix"), Grep: field("grep"), After: q.Get("after"),
	}
	if filter.Grep != "" && !f.Bodies {
		return filter, errors.New("arguments, results and errors are hidden here, so they cannot be searched")
	}
	if since := field("since"); since != "" {
		var ok bool
		if filter.Since, ok = units.ParsePast(since, f.Now); !ok {
			return filter, fmt.Errorf("%.40q is not a valid time: write 2h, 7d, 2026-12-01 or 2026-12-01T08:00Z", since)
		}
	}
	return filter, nil
}

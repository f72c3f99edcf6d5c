package web

import (
	"fmt"
	"net/http/httptest"
	"testing"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/browser"
	"github.com/magne-actors/magne-actors/internal/test/instance"
)

func TestATabCountsWhatItsListShows(t *testing.T) {
	s := newShop()
	s.jobs.waiting["thumbnails"] = jobrecord.WaitingRecords{jobrecord.WaitingQueued: 100, jobrecord.WaitingScheduled: 10, jobrecord.WaitingSuspended: 4}
	s.jobs.waiting["elsewhere"] = jobrecord.WaitingRecords{jobrecord.WaitingQueued: 3, jobrecord.WaitingThrottled: 5}
	s.jobs.counts[jobstore.Waiting] = 124
	s.jobs.records = s.jobs.records[:1] // one of the retries
	for kind, n := range map[jobrecord.WaitingKind]int{jobrecord.WaitingQueued: 103, jobrecord.WaitingScheduled: 10, jobrecord.WaitingRetrying: 1, jobrecord.WaitingSuspended: 9} {
		for i := range n {
			id := fmt.Sprint(kind, "-", i)
			s.jobs.records = append(s.jobs.records, jobstore.Record{ID: id, State: jobstore.Waiting})
			s.jobs.kinds[id] = kind
		}
	}
	p := s.page(t)
	const queued, delayed = "in thumbnails", "See all delayed jobs"
	for query, c := range map[string]struct{ has, lacks []string }{
		"":                 {has: []string{"All Queued 1,637 Scheduled 10 Running 0 Retrying 2 Done 8,112 Failed 346 Throttled 5 Suspended 4 Filters "}},
		"state=queued":     {[]string{"Cancel 103 queued jobs", "1,148 more queued jobs in thumbnails", "386 more queued jobs in invoices"}, []string{delayed}},
		"state=scheduled":  {[]string{"Cancel 10 scheduled jobs", delayed}, []string{queued}},
		"state=retrying":   {[]string{"Cancel 2 retrying jobs", "receipt-4711"}, []string{queued, delayed, "queued-1"}},
		"state=waiting":    {has: []string{"Cancel 124 unfinished jobs", queued, delayed}},
		"state=dropped":    {[]string{"Dropped 0"}, []string{"Expired"}},
		"queue=thumbnails": {[]string{"Queued 1,248 Scheduled 10 ", queued}, []string{"in invoices"}},
		"queue=elsewhere":  {has: []string{"Queued 3+? "}},
		"task=t":           {[]string{"Queued 103 Scheduled 10 ", delayed}, []string{queued}},
	} {
		got := text(p, "jobs?"+query)
		instance.Contains(t, got, c.has...)
		lacks(t, got, c.lacks...)
	}

	s.jobs.counts[jobstore.Waiting] = jobstore.MaxCount
	instance.Contains(t, text(p, "jobs"), "Queued 1,637+ Scheduled 10+ Running 0 Retrying 2+")
	s.jobs.waiting = nil
	instance.Contains(t, text(p, "jobs"), "Queued ? Scheduled ? Running 0 Retrying ?", "Throttled ?")
	s.Options.Source.Jobs = nil
	instance.Contains(t, text(s.page(t), "jobs"), "All Queued 1,634 Scheduled ? 1,248 queued jobs in thumbnails", delayed)
}

func TestScheduledCountsOnlyRecords(t *testing.T) {
	s := newShop() // its delay queues have 29 messages, and only 2 retries have a waiting record
	s.jobs.counts[jobstore.Cancelled] = 27
	got := text(s.page(t), "jobs?state=scheduled")
	instance.Contains(t, got, "Scheduled ? Running 0 Retrying 2", "Cancelled 27", "See all delayed jobs", "without a record are not counted")
}

func TestLayoutOfTheJobViews(t *testing.T) {
	b := browser.Start(t)
	s := newShop()
	s.jobs.addOrder()
	server := httptest.NewServer(s.page(t))
	defer server.Close()
	const showsFilters = `document.querySelector("#filters").checkVisibility()`
	for _, c := range []struct {
		width           int
		view, condition string
	}{
		{390, "jobs", `document.querySelector(".jobs tbody tr").getBoundingClientRect().bottom < innerHeight`},
		{390, "jobs?queue=invoices", showsFilters},
		{1200, "jobs", showsFilters},
		{1200, "job?id=order-17", `document.querySelector("#record :is(h2, h3)").tagName === "H2"`},
	} {
		b.Screen(c.width, 844, "light")
		b.Open(server.URL + root + c.view)
		if got := b.Eval(c.condition); got != "true" {
			t.Errorf("%s at %d pixels: got %s for %s, want true", c.view, c.width, got, c.condition)
		}
	}
}

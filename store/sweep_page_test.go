package store

import (
	"testing"
	"time"
)

// The test simulates a store in which deleting a record takes 100 µs, and jobs finish only during the pauses.
func TestPagesKeepUpWithJobsAndStopGrowing(t *testing.T) {
	for _, perSecond := range []int{0, 500, 10_000, 100_000} {
		finished, size := 0, 0
		for range 50 {
			size = pageSize(sqlitePage, finished, 0)
			if size <= finished {
				t.Fatalf("%d jobs a second: a page deletes %d records after %d jobs", perSecond, size, finished)
			}
			took := time.Duration(size) * 100 * time.Microsecond
			finished = perSecond * int(pauseFactor*timeOfUsualPage(took, sqlitePage, size)) / int(time.Second)
		}
		if want := sqlitePage + perSecond/250; size != want {
			t.Errorf("%d jobs a second: a page has %d rows, want %d", perSecond, size, want)
		}
	}
}

func TestPageShrinksToOneRowAfterFailures(t *testing.T) {
	if got := pageSize(postgresPage, 0, 10); got != 1 {
		t.Errorf("got %d rows, want 1", got)
	}
}

func TestJobsThatExceedAPageCountForTheNext(t *testing.T) {
	var s Store
	s.finished.Store(1500)
	for i, want := range []int{1000, 500 + sqlitePage, sqlitePage} {
		if got := s.takePage(sqlitePage, 0, 1000); got != want {
			t.Errorf("page %d: got %d rows, want %d", i+1, got, want)
		}
	}
}

func TestRereadingRowsThatStayDoesNotEnlargeThePages(t *testing.T) {
	for name, c := range map[string]struct {
		reading             bool
		likely, found, want int
	}{
		"sleeping jobs":             {true, 3, 1000, sqlitePage},
		"expired records":           {true, 990, 1000, 900 + sqlitePage},
		"a few sleeping jobs":       {true, 0, 10, 900 + sqlitePage},
		"rows since the last sweep": {false, 0, 1000, 900 + sqlitePage},
	} {
		var s Store
		s.finished.Store(900)
		s.forgetFinished(&cursor{reading: c.reading}, c.likely, c.found)
		if got := s.takePage(sqlitePage, 0, 1000); got != c.want {
			t.Errorf("%s: got %d rows, want %d", name, got, c.want)
		}
	}
}

func TestStepsOfChainsAndUniqueJobsCountTwiceForTheSweep(t *testing.T) {
	plain := &change{claim: &Claim{}}
	step := &change{claim: &Claim{}, outcome: Outcome{Next: "a.2"}}
	unique := &change{claim: &Claim{job: Job{Key: "key"}}}
	if got := rowsToSweep([]*change{plain, step, unique}); got != 5 {
		t.Errorf("got %d rows, want 5", got)
	}
}

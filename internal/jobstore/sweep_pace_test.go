package jobstore

import (
	"testing"
	"testing/synctest"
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

func TestJobsThatExceedAPageCountForTheNextPages(t *testing.T) {
	var p sweepPace
	for i, c := range []struct{ finished, want int }{{1500, 1000}, {300, 620}, {300, 500}, {300, 320}} {
		p.recent.Add(int64(c.finished))
		if got := p.takePage(20, 0, 1000); got != c.want {
			t.Errorf("page %d: got %d rows, want %d", i+1, got, c.want)
		}
	}
}

func TestLongScanKeepsPausingAndIsFollowedByASmallPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Store
		began := time.Now()
		for range 500 {
			s.pace.recent.Add(10)
			if err := s.pauseScan(t.Context(), time.Millisecond, 1, scanRows); err != nil {
				t.Fatal(err)
			}
		}
		if got := time.Since(began); got != time.Second {
			t.Errorf("got pauses of %v, want 1s", got)
		}
		s.pace.recent.Add(10)
		if got := s.pace.takePage(20, 0, maxScanRows); got != 40 {
			t.Errorf("got %d rows, want 40", got)
		}
	})
}

func TestStepsOfChainsAndUniqueJobsCountTwiceForTheSweep(t *testing.T) {
	plain := &change{claim: &Claim{}}
	step := &change{claim: &Claim{}, outcome: Outcome{Next: "a.2"}}
	unique := &change{claim: &Claim{job: Job{Key: "key"}}}
	if got := rowsToSweep([]*change{plain, step, unique}); got != 5 {
		t.Errorf("got %d rows, want 5", got)
	}
}

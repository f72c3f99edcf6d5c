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

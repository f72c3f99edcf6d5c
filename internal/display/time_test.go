package display

import (
	"testing"
	"time"
)

func TestClockHasTheYearOfADistantTime(t *testing.T) {
	now := time.Date(2027, 1, 5, 9, 0, 0, 0, time.UTC)
	for days, want := range map[int]string{0: "09:00", 5: "09:00 on 10 Jan", -7: "09:00 on 29 Dec", 370: "09:00 on 10 Jan 2028", -360: "09:00 on 10 Jan 2026"} {
		if got := Clock(now.AddDate(0, 0, days), now); got != want {
			t.Errorf("in %d days: got %q, want %q", days, got, want)
		}
	}
}

package jobstore

import (
	"testing"
	"time"
)

func TestCursorRestartsLaterTheMoreRowsHaveStayed(t *testing.T) {
	began := time.Now()
	for _, c := range []struct {
		cursor cursor
		after  time.Duration
		want   bool
	}{
		{cursor{}, 0, true},
		{cursor{began: began}, time.Second, false},
		{cursor{began: began}, 10 * time.Second, true},
		{cursor{began: began, stayed: 1000}, 10 * time.Second, false},
		{cursor{began: began, stayed: 1000}, 20 * time.Second, true},
		{cursor{began: began, stayed: 5_000_000}, 59 * time.Minute, false},
		{cursor{began: began, stayed: 5_000_000}, time.Hour, true},
		{cursor{began: began, reading: true}, 2 * time.Hour, false},
	} {
		if got := c.cursor.due(began.Add(c.after), 10*time.Second, rereadLatest); got != c.want {
			t.Errorf("%+v after %v: got %v, want %v", c.cursor, c.after, got, c.want)
		}
	}
}

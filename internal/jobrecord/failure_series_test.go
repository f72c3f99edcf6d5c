package jobrecord

import "testing"

func TestFailuresNeeded(t *testing.T) {
	for _, c := range []struct {
		successes, recoveries int64
		want                  int
	}{{0, 0, 3}, {20, 0, 3}, {1e6, 1, 3}, {20, 1, 5}, {20, 10, 17}, {20, 20, 50}} {
		if got := FailuresNeeded(c.successes, c.recoveries, 50); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

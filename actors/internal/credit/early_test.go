package credit_test

import (
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/credit"
)

// steadyBatches ends short jobs at a rate for four seconds, and returns the batches of the last second.
func steadyBatches(perSecond, slots int) (state credit.EarlyClaims, now time.Time, batches []int) {
	now = time.Unix(1, 0)
	for i := range 4 * perSecond {
		now = now.Add(time.Second / time.Duration(perSecond))
		var n int
		state, n = state.AfterShortJob(now, slots)
		if n > 0 && i >= 3*perSecond {
			batches = append(batches, n)
		}
	}
	return state, now, batches
}

func TestEarlyClaimsCoverFortyMilliseconds(t *testing.T) {
	for _, c := range []struct{ perSecond, slots, size, batches int }{
		{20, 16, 0, 0},
		{30, 16, 1, 30},
		{100, 16, 4, 100},
		{600, 16, 16, 150},
		{1000, 100, 40, 100},
		{10_000, 2, 2, 10_000},
	} {
		_, _, batches := steadyBatches(c.perSecond, c.slots)
		if len(batches) != c.batches {
			t.Errorf("%+v: got %d batches", c, len(batches))
		}
		for _, n := range batches {
			if n != c.size {
				t.Fatalf("%+v: got a batch of %d", c, n)
			}
		}
	}
}

func TestOneShortJobAfterAPauseCausesNoEarlyClaim(t *testing.T) {
	state, now, _ := steadyBatches(1000, 100)
	if _, n := state.AfterShortJob(now.Add(2*time.Second), 100); n != 0 {
		t.Errorf("got %d claims", n)
	}
}

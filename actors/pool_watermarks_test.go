package actors

import "testing"

func TestOnlyAutomaticWatermarksWithRecordsHaveTheHigherLow(t *testing.T) {
	for _, c := range []struct {
		records                 bool
		high, rise, slots, want int
	}{
		{true, 200, UsualRise, 100, 150},
		{true, 2, UsualRise, 1, 1},
		{true, 200, 0, 100, 100},
		{false, 200, UsualRise, 100, 100},
		{false, 100, UsualRise, 100, 99},
	} {
		p := Pool{Store: c.records}
		if got := p.newWatermarks(c.high, c.rise, c.slots).low; got != c.want {
			t.Errorf("%+v: got the low watermark %d", c, got)
		}
	}
}

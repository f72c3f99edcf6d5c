package align

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitsEndAtSharedInstants(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		wait                  func(time.Duration) <-chan time.Time
		start, interval, want time.Duration
	}{
		"Next":                       {Next, 730 * ms, time.Second, time.Second},
		"Next at a multiple":         {Next, time.Second, time.Second, 2 * time.Second},
		"Within":                     {Within, 730 * ms, time.Second, 1500 * ms},
		"Within at a multiple":       {Within, 750 * ms, time.Second, 1750 * ms},
		"Within for a short timeout": {Within, 730 * ms, 100 * ms, 830 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			midnight := time.Now()
			<-time.After(c.start)
			for _, want := range []time.Duration{c.want, c.want + c.interval} {
				if got := (<-c.wait(c.interval)).Sub(midnight); got != want {
					t.Errorf("%s: the wait ended at %v, want %v", name, got, want)
				}
			}
		})
	}
}

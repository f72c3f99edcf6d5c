package store

import (
	"testing"
	"time"
)

func TestPollInterval(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct{ waited, took, want time.Duration }{
		"a new waiter":    {0, 0, 5 * ms},
		"a longer job":    {60 * ms, 0, 30 * ms},
		"a very long job": {time.Hour, 0, 100 * ms},
		"many ids":        {0, 50 * ms, time.Second},
		"a slow database": {0, time.Minute, MaxWait / 2},
	} {
		if got := pollInterval(c.waited, c.took); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

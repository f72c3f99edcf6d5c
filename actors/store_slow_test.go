package actors

import (
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobstore"
)

func TestWriteMeter(t *testing.T) {
	var m writeMeter
	var l jobstore.Latency
	now := time.Now()
	for i, c := range []struct {
		each, want time.Duration // of ten writes
		usable     bool
	}{{time.Millisecond, 0, true}, {time.Second, time.Second, true}, {time.Minute, 0, false}, {400 * time.Millisecond, 0, true}} {
		l.Count, l.Sum, now = l.Count+10, l.Sum+10*c.each, now.Add(slowWindow)
		m.observe(now, l, c.usable)
		if m.slow != c.want {
			t.Errorf("window %d: got %v, want %v", i, m.slow, c.want)
		}
	}
}

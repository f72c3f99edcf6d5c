package actors

import (
	"testing"
	"time"
)

func TestAutoscalingRemovesNoBusyWorker(t *testing.T) {
	s := sizer{Size: Size{Max: 8, SharedProcesses: true}.withDefaults()}
	now := time.Now()
	for i, c := range []struct {
		load
		want int
	}{
		{load{workers: 1, waiting: 3}, 1},
		{load{workers: 1, waiting: 3}, 4},
		{load{workers: 4, idle: 3, lastBusy: true}, 4},
		{load{workers: 4, idle: 3, lastBusy: true}, 4},
		{load{workers: 4, idle: 4}, 3},
	} {
		now = now.Add(time.Minute)
		if got := s.next(c.load, now); got != c.want {
			t.Errorf("step %d: got %d workers, want %d", i, got, c.want)
		}
	}
}

package store

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSweepPausesUnlessItIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for finished, want := range map[int64]time.Duration{100: 2 * time.Millisecond, 2000: 0} {
			var s Store
			s.pace.recent.Store(finished)
			began := time.Now()
			if err := s.pauseSweep(t.Context(), time.Millisecond); err != nil || time.Since(began) != want {
				t.Errorf("%d jobs ahead: got a pause of %v and %v, want %v", finished, time.Since(began), err, want)
			}
		}
	})
}

func TestIdleSweepsSlowDownOnlyIfRecordsAreKeptLong(t *testing.T) {
	for keep, want := range map[time.Duration]time.Duration{time.Second: time.Second, time.Minute: 6 * time.Second, time.Hour: time.Minute} {
		s := &Store{options: Options{Keep: keep, KeepFailed: time.Hour}}
		var wait time.Duration
		for range 10 {
			wait = s.idleInterval(wait)
		}
		if wait != want {
			t.Errorf("keep %v: got %v, want %v", keep, wait, want)
		}
	}
}

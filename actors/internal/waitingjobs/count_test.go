package waitingjobs

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

func TestPoolGetsTheCountsOfItsQueue(t *testing.T) {
	withFake(t, func(f *fake) {
		var reported atomic.Pointer[Counts]
		c := NewCounter(f, func() []Pool { return []Pool{{Queue: "work", Report: reported.Store}} }, f.resumer)
		f.start(c.Run)
		check := func(when string, want *Counts) {
			if diff := cmp.Diff(want, reported.Load()); diff != "" {
				t.Errorf("%s (-want +got):\n%s", when, diff)
			}
		}

		<-time.After(time.Second)
		f.with(func(s *state) {
			s.waiting = map[string]jobrecord.Waiting{"work": {Retries: 2}, "other": {Retries: 5}}
			s.backlogs = map[string]map[string]int64{"work": {"api": 3, "emptied": 0}}
		})
		if err := c.CountNow(f.t.Context()); err != nil {
			t.Error(err)
		}
		check("after CountNow", &Counts{jobrecord.Waiting{Retries: 2}, map[string]int64{"api": 3}})

		f.with(func(s *state) { s.countErr = errors.New("connection refused") })
		<-time.After(countEvery)
		check("after a regular count has failed", nil)
	})
}

package actors

import (
	"errors"
	"testing"
	"time"
)

func TestAutoscalingHurriesOnlyAfterASuccessfulStart(t *testing.T) {
	for want, err := range map[int]error{7: nil, 3: errors.New("no such module")} {
		s := sizer{Size: Size{Max: 8}.withDefaults()}
		now := time.Now()
		l := load{workers: 3, waiting: 4, added: addition{now, err}}
		s.next(l, now)
		if got := s.next(l, now.Add(time.Second)); got != want {
			t.Errorf("after the result %v: got %d workers, want %d", err, got, want)
		}
	}
}

func TestAutoscalingRemovesIdleWorkersAfterAFailedStart(t *testing.T) {
	for _, c := range []struct {
		name     string
		canStart int // how many copies of the program can run
		ttl      time.Duration
		warns    bool
	}{
		{"a connection limit", 3, 2 * time.Second, false},
		{"a connection limit and a long idle_ttl", 3, 2 * growthPause, false},
		{"a broken release", 0, 2 * time.Second, true},
	} {
		s := sizer{Size: Size{Max: 5, IdleTTL: c.ttl}.withDefaults()}
		now := time.Now()
		failure := errors.New("the program has exited")
		l := load{workers: 3, idle: 3, added: addition{now, failure}}
		for range 600 {
			now = now.Add(time.Second)
			next := s.next(l, now)
			if next > max(l.workers, c.canStart) {
				l.added = addition{now, failure}
				continue
			}
			if next > l.workers {
				l.added = addition{now, nil}
			}
			l.workers = next
			l.idle = next
		}
		if warns := l.added.err != nil; l.workers != 1 || warns != c.warns {
			t.Errorf("%s: got %d workers and warning %v, want 1 and %v", c.name, l.workers, warns, c.warns)
		}
	}
}

func TestAutoscalingTriesAFailedStartAgainWithoutLoad(t *testing.T) {
	s := sizer{Size: Size{Max: 8}.withDefaults()}
	now := time.Now()
	l := load{workers: 1, idle: 1, added: addition{now, errors.New("no such module")}}
	if got := s.next(l, now.Add(growthPause)); got != 2 || s.mayRest(l) {
		t.Errorf("got %d workers and resting %v, want 2 and false", got, s.mayRest(l))
	}
}

package backlog

import (
	"testing"
	"time"
)

func TestWhichWaitingJobsMoveToTheStore(t *testing.T) {
	for name, c := range map[string]struct {
		Waiting
		want bool
	}{
		"their throttle will refuse them for long":     {Waiting{Refused: true, NextStart: time.Minute}, true},
		"their throttle will soon let one start":       {Waiting{Refused: true, NextStart: Grace / 2}, false},
		"they have been refused for long":              {Waiting{Refused: true, Age: Grace}, true},
		"they only wait for a worker":                  {Waiting{Age: time.Hour, Slow: true}, false},
		"other instances must keep their order":        {Waiting{Ordered: true, Age: Grace}, true},
		"they have filled the pool for long":           {Waiting{Blocks: true, Age: Grace}, true},
		"they fill the pool, but are fast":             {Waiting{Blocks: true, Age: Grace / 2, OthersWait: true}, false},
		"they fill the pool, and are slow":             {Waiting{Blocks: true, Slow: true, Age: Grace / 2}, true},
		"they are new, but others filled it before":    {Waiting{Blocks: true, Slow: true, BlocksFor: Grace / 2}, true},
		"they are slow, but have only just arrived":    {Waiting{Blocks: true, Slow: true}, false},
		"they are slow, and stored jobs wait for room": {Waiting{Blocks: true, Slow: true, OthersWait: true}, true},
	} {
		if got := c.NeedsStoring(); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestOneSlowTaskDoesNotMakeAPoolSlow(t *testing.T) {
	const slots = 4
	var s Speed
	s.Ended(time.Hour, slots)
	if s.IsSlow(slots, 0, false) {
		t.Error("the pool is slow after one slow task")
	}
	for range 20 {
		s.Ended(time.Second, slots)
	}
	if !s.IsSlow(slots, 0, false) {
		t.Error("the pool is fast after many slow tasks")
	}
}

func TestKeysTakeTurnsAtHigherSpeedsThanTasks(t *testing.T) {
	for _, c := range []struct {
		gap         time.Duration
		keyed, want bool
	}{
		{taskGap, false, true},
		{taskGap - 1, false, false},
		{keyGap, true, true},
		{keyGap - 1, true, false},
	} {
		if got := new(Speed).IsSlow(1, c.gap, c.keyed); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

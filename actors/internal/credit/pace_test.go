package credit_test

import (
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/credit"
)

// fastPace returns a Pace that has measured 2,000 tasks a second, and the time of that measurement.
func fastPace() (p credit.Pace, at time.Time) {
	at = time.Unix(1, 0)
	for !p.Done(at) {
		at = at.Add(time.Second / 2000)
	}
	return p, at
}

func TestLookAtAPoolThatWasFast(t *testing.T) {
	for name, c := range map[string]struct {
		tasks int             // finished since the last measurement
		looks []time.Duration // after that measurement
		want  float64
	}{
		"a moment later":                    {0, []time.Duration{time.Millisecond}, 2000},
		"during a short pause":              {1, []time.Duration{50 * time.Millisecond}, 2000},
		"it has become slow":                {5, []time.Duration{500 * time.Millisecond}, 10},
		"it has stopped":                    {0, []time.Duration{500 * time.Millisecond}, 0},
		"the next look sees the change":     {5, []time.Duration{time.Millisecond, time.Second}, 5},
		"no task has finished since a look": {5, []time.Duration{time.Second, 2 * time.Second}, 0},
	} {
		p, at := fastPace()
		for range c.tasks {
			p.Done(at)
		}
		for _, d := range c.looks {
			p.Look(at.Add(d))
		}
		if p.PerSecond != c.want {
			t.Errorf("%s: got %v tasks a second, want %v", name, p.PerSecond, c.want)
		}
	}
}

func TestLookDoesNotKeepTheSpeedOfAnEarlierLook(t *testing.T) {
	p, at := fastPace()
	p.Done(at)
	p.Look(at.Add(time.Second))
	p.Done(at.Add(1950 * time.Millisecond))
	p.Look(at.Add(2 * time.Second))
	if p.PerSecond != 0 {
		t.Errorf("got %v tasks a second, want 0", p.PerSecond)
	}
}

package credit

import "time"

const (
	// minGap is the time between two starts below which it costs more to put a task off than
	// to run it.
	minGap = 2 * time.Millisecond
	// A task is deferred for no longer than its key has had a backlog, within these bounds. So an
	// estimate from a few slow tasks leaves workers idle no longer than those tasks took.
	minAway, maxAway = time.Second, 10 * time.Minute
	// forgetAfter is how long after the return of its last task a key starts afresh.
	forgetAfter = 30 * time.Second
)

// Spacing says for how long the tasks of one key are put off while more of them come than can
// wait in a pool. They are to return twice as fast as they can start: then each is put off about
// twice, and no worker is idle when tasks get quicker.
type Spacing struct {
	since time.Time     // when the key first had too many
	last  time.Time     // when the last one returns
	took  time.Duration // a moving average; 0 until a task has ended
}

// NewSpacing is for a key that has too many tasks from now on.
func NewSpacing(now time.Time) *Spacing { return &Spacing{since: now, last: now} }

// Ended is told how long a task of the key took.
func (s *Spacing) Ended(took time.Duration) {
	if s.took == 0 {
		s.took = max(took, 1)
	}
	s.took += (took - s.took) / 8
}

// Next returns the wait of one more task, or false if it had better stay. So many slots run the
// tasks of the key, with at least gap between two starts; random is from [0,1).
func (s *Spacing) Next(now time.Time, slots int, gap time.Duration, random float64) (time.Duration, bool) {
	age, took := now.Sub(s.since), s.took
	if took == 0 {
		took = age
	}
	if gap = max(gap, took/time.Duration(slots)); gap < minGap {
		return 0, false
	}
	wait := max(s.last.Sub(now), 0) + gap/2
	if most := min(max(age, minAway), maxAway); wait > most {
		wait = time.Duration(float64(most) * (1 + random) / 2)
	}
	if back := now.Add(wait); back.After(s.last) {
		s.last = back
	}
	return wait, true
}

// Over reports whether all that was put off has long been back.
func (s *Spacing) Over(now time.Time) bool { return now.Sub(s.last) > forgetAfter }

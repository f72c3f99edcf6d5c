package credit

import "time"

// LongestDeferral bounds the time for which a deferred job does not notice that its limit has changed.
const LongestDeferral = 10 * time.Minute

const (
	// keyGap is the interval between starts below which deferring a job costs more than running it.
	keyGap = 400 * time.Microsecond
	// taskGap replaces it for jobs without a key. They are promised no turns, so deferring must hardly slow them down.
	taskGap = 2 * time.Millisecond
	// A task is deferred for no longer than its key has had a backlog, within these bounds. So an
	// estimate from a few slow tasks leaves workers idle no longer than those tasks took.
	minAway, maxAway = time.Second, LongestDeferral
	// forgetAfter is how long after its last deferred task has returned a key's Spacing expires.
	forgetAfter = 30 * time.Second
)

// Spacing computes how long to defer the tasks of one key while more of them arrive than can wait in
// the pool. It aims for them to return twice as fast as they can start. Each is then deferred about
// twice, and no worker is idle if tasks become faster.
type Spacing struct {
	since time.Time     // when the key first had too many tasks
	last  time.Time     // when the last deferred task returns
	took  time.Duration // moving average of the task duration; 0 until a task has ended
}

// NewSpacing returns the Spacing for a key that has just exceeded its room in the pool.
func NewSpacing(now time.Time) *Spacing { return &Spacing{since: now, last: now} }

// Ended records the duration of one of the key's tasks.
func (s *Spacing) Ended(took time.Duration) {
	if s.took == 0 {
		s.took = max(took, 1)
	}
	s.took += (took - s.took) / 8
}

// Next returns the delay for one more task, or false if the task should not be deferred. slots is how
// many of the key's tasks can run concurrently, gap is the minimum time between two starts, and
// random is in [0,1). keyed is true with fair queuing, or a limit for each key.
func (s *Spacing) Next(now time.Time, slots int, gap time.Duration, keyed bool, random float64) (time.Duration, bool) {
	age := now.Sub(s.since)
	took := s.took
	if took == 0 {
		took = age
	}
	gap = max(gap, took/time.Duration(slots))
	if gap < keyGap || !keyed && gap < taskGap {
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

// Over reports whether the last deferred task returned more than forgetAfter ago.
func (s *Spacing) Over(now time.Time) bool { return now.Sub(s.last) > forgetAfter }

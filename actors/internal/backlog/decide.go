package backlog

import "time"

// This file decides whether jobs that wait in the pool move to the store.

const (
	// Grace is how long a job may wait for its limit in the pool. A new key needs a moment to get its permits.
	Grace = time.Second
	// graceWhenFull replaces it while slow jobs keep the pool from receiving others.
	graceWhenFull = 100 * time.Millisecond
	// fastGap is the time between starts below which storing a job takes about as long as running it.
	fastGap = 2 * time.Millisecond
)

// Speed measures how long the tasks of a pool take.
type Speed struct {
	took    time.Duration // a moving average
	started time.Time     // when a task last started
}

// Started notes the start of a task.
func (s *Speed) Started(now time.Time) { s.started = now }

// Ended notes the duration of a task in a pool with that many slots. A few outliers do not make a pool slow.
func (s *Speed) Ended(took time.Duration, slots int) {
	s.took += (min(took, 8*fastGap*time.Duration(slots)) - s.took) / 32
}

// IsSlow reports whether jobs start rarely if that many can run at once, with at least gap between their starts.
func (s *Speed) IsSlow(slots int, gap time.Duration) bool {
	return max(gap, s.took/time.Duration(max(slots, 1))) >= fastGap
}

// IsStalled reports whether no task has started for a while.
func (s *Speed) IsStalled(now time.Time) bool { return now.Sub(s.started) >= Grace }

// Waiting describes the jobs of one partition that wait in the pool.
type Waiting struct {
	Age        time.Duration // of the oldest
	Refused    bool          // a throttle or older jobs in the store hold them back
	NextStart  time.Duration // how long the throttle will do so; not positive if that is unknown
	Blocks     bool          // the pool is full, and other jobs must be able to pass these
	Slow       bool          // see Speed
	OthersWait bool          // stored jobs with the same limit already wait for room in the pool
	Ordered    bool          // other instances must know of them to keep their order
}

// NeedsStoring reports whether the jobs move to the store.
func (w Waiting) NeedsStoring() bool {
	switch {
	case w.NextStart > Grace:
		return true
	case w.Age >= Grace:
		return w.Refused || w.Blocks || w.Ordered
	case w.Blocks && w.Slow:
		return w.OthersWait || w.Age >= graceWhenFull
	}
	return false
}

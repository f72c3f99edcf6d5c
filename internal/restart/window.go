package restart

import "time"

// Window counts restarts in a sliding time window. It stores only the most recent intensity restarts,
// in a buffer that NewWindow allocates, so its memory never grows.
type Window struct {
	period time.Duration
	ring   []time.Time // times of the most recent allowed restarts; once full, ring[next] is the oldest
	next   int
	used   int
}

// NewWindow returns a Window that allows up to intensity restarts in any period. With an intensity
// below 1 it allows none.
func NewWindow(intensity int, period time.Duration) *Window {
	return &Window{period: period, ring: make([]time.Time, max(intensity, 0))}
}

// Add reports whether a restart at now is allowed, and counts it if so. Restarts exactly one period
// apart are in the same period, as in OTP. If the clock goes backwards, fewer restarts are allowed,
// never more.
func (w *Window) Add(now time.Time) bool {
	if len(w.ring) == 0 {
		return false
	}
	if w.used == len(w.ring) && now.Sub(w.ring[w.next]) <= w.period {
		return false
	}
	w.ring[w.next] = now
	w.next = (w.next + 1) % len(w.ring)
	w.used = min(w.used+1, len(w.ring))
	return true
}

// Count returns the number of restarts in the period that ends at now.
func (w *Window) Count(now time.Time) int {
	n := 0
	for _, t := range w.ring[:w.used] {
		if now.Sub(t) <= w.period {
			n++
		}
	}
	return n
}

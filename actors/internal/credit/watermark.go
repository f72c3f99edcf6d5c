package credit

import (
	"sync/atomic"
	"time"
)

// Watermark counts deliveries in flight with hysteresis: it pauses at High, and resumes when the
// count has fallen to Low.
//
// One goroutine receives deliveries and raises the count (Resumed, Add). Any goroutine may lower it
// (Done). Counting before a delivery is passed on makes High exact. When the router did the counting,
// the depth reached 21,000 to 85,000 with a High of 1000.
//
// The depth and the paused flag share one atomic word. With two words, a goroutine that saw the depth
// at Low and was then preempted could end a later pause, and the depth would exceed High.
type Watermark struct {
	high, low atomic.Int64
	state     atomic.Int64 // depth<<1 | paused
	skips     atomic.Int64 // see SkipDone
	peak      atomic.Int64
	pauses    atomic.Int64
	began     time.Time
	pausedAt  atomic.Int64  // start of the latest pause in nanoseconds after began, which is immune to clock changes
	wake      chan struct{} // capacity 1; Done sends, the caller of Resumed receives; never closed
}

const pausedBit = 1

// NewWatermark returns a Watermark for 0 <= low < high.
func NewWatermark(high, low int) *Watermark {
	w := &Watermark{wake: make(chan struct{}, 1), began: time.Now()}
	w.high.Store(int64(high))
	w.low.Store(int64(low))
	return w
}

// Set changes the limits, with 0 <= low < high. If the depth is above the new High, the Watermark
// pauses until it has fallen to the new Low. A concurrent Add or Done may still use the old limits.
func (w *Watermark) Set(high, low int) {
	w.high.Store(int64(high))
	w.low.Store(int64(low))
	for {
		old := w.state.Load()
		depth := old >> 1
		bit := old & pausedBit
		switch {
		case depth >= int64(high):
			bit = pausedBit
		case depth <= int64(low):
			bit = 0
		}
		if w.step(old, depth, bit) {
			return
		}
	}
}

// step replaces the state old, and reports false if another goroutine changed it first. It records
// the start of a pause, and wakes the waiter at its end.
func (w *Watermark) step(old, depth, bit int64) bool {
	if !w.state.CompareAndSwap(old, depth<<1|bit) {
		return false
	}
	switch was := old & pausedBit; {
	case bit > was:
		w.pausedAt.Store(max(1, int64(time.Since(w.began))))
		w.pauses.Add(1)
	case bit < was:
		select {
		case w.wake <- struct{}{}:
		default:
		}
	}
	return true
}

// Add counts one delivery and reports whether that paused the intake. Only one
// goroutine may call it, and only while the intake is not paused.
func (w *Watermark) Add() (paused bool) {
	for {
		old := w.state.Load()
		depth := old>>1 + 1
		bit := old & pausedBit
		if depth >= w.high.Load() {
			bit = pausedBit
		}
		if !w.step(old, depth, bit) {
			continue
		}
		if depth > w.peak.Load() {
			w.peak.Store(depth)
		}
		return bit != 0
	}
}

// SkipDone makes Done ignore one settlement. That is for a delivery that was taken out of the count
// with Done while it was unsettled.
func (w *Watermark) SkipDone() { w.skips.Add(1) }

// Done counts n settlements. It never blocks.
func (w *Watermark) Done(n int) {
	for skips := w.skips.Load(); skips > 0 && n > 0; skips = w.skips.Load() {
		skipped := min(skips, int64(n))
		if w.skips.CompareAndSwap(skips, skips-skipped) {
			n -= int(skipped)
		}
	}
	for {
		old := w.state.Load()
		depth := old>>1 - int64(n)
		bit := old & pausedBit
		if depth <= w.low.Load() {
			bit = 0
		}
		if w.step(old, depth, bit) {
			return
		}
	}
}

// Resumed returns a channel that has a value when a pause has ended. The value may be left over from an earlier
// pause, so the receiver must check Paused again.
func (w *Watermark) Resumed() <-chan struct{} { return w.wake }

// Depth is the number of deliveries in flight.
func (w *Watermark) Depth() int64 { return w.state.Load() >> 1 }

// Peak is the largest depth so far.
func (w *Watermark) Peak() int64 { return w.peak.Load() }

// Paused reports whether the intake waits for the depth to fall to Low.
func (w *Watermark) Paused() bool { return w.state.Load()&pausedBit != 0 }

// PausedAt returns when the latest pause began, or the zero time if there was none. While a pause is
// just beginning, it may still return the previous one.
func (w *Watermark) PausedAt() time.Time {
	if at := w.pausedAt.Load(); at != 0 {
		return w.began.Add(time.Duration(at))
	}
	return time.Time{}
}

// Pauses is how often the depth has reached High.
func (w *Watermark) Pauses() int64 { return w.pauses.Load() }

// High is the depth at which the intake pauses.
func (w *Watermark) High() int64 { return w.high.Load() }

// Low is the depth at which it resumes.
func (w *Watermark) Low() int64 { return w.low.Load() }

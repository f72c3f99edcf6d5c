package restart

// DefaultTrip is the default number of consecutive failed starts that opens a Breaker.
const DefaultTrip = 3

// Breaker is a circuit breaker that limits how many identical things, such as workers, may be
// starting concurrently. While starts succeed, the limit is Limit. After Trip consecutive failures
// the breaker opens and allows one start at a time until one succeeds. A fault that affects all of
// them, such as a missing module, then does not cause a burst of failures.
type Breaker struct {
	Limit int // concurrent starts while the breaker is closed; below 1 means no limit
	Trip  int // consecutive failures that open it; below 1 means DefaultTrip
	n     int
}

// Failed records a failed start.
func (b *Breaker) Failed() { b.n = min(b.n+1, b.trip()) }

// Succeeded records a successful start, which closes the breaker.
func (b *Breaker) Succeeded() { b.n = 0 }

// Open reports whether the breaker is open, so that only one start at a time is allowed.
func (b *Breaker) Open() bool { return b.n >= b.trip() }

// Allows reports whether another start may begin, given the number of starts in progress.
func (b *Breaker) Allows(starting int) bool {
	switch {
	case b.Open():
		return starting == 0
	case b.Limit < 1:
		return true
	default:
		return starting < b.Limit
	}
}

func (b *Breaker) trip() int {
	if b.Trip < 1 {
		return DefaultTrip
	}
	return b.Trip
}

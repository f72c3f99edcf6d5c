package credit

import "time"

// Pace measures how many tasks a pool finishes per second. By Little's law, the pool should prefetch
// as many jobs as it finishes in the time that it takes to fetch more. A Pace is not safe for
// concurrent use.
type Pace struct {
	PerSecond float64

	since time.Time // start of the current measurement; zero if none has started
	n     int
}

const (
	paceTasks = 32 // minimum number of tasks in a measurement
	paceTime  = 10 * time.Millisecond
	lookTime  = 100 * time.Millisecond // minimum length of a measurement that Look ends
)

// Done counts a task that finished at the given time, and reports whether PerSecond was updated.
func (p *Pace) Done(at time.Time) bool {
	if p.since.IsZero() {
		p.since = at
		return false
	}
	p.n++
	took := at.Sub(p.since)
	if p.n < paceTasks || took < paceTime {
		return false
	}
	p.PerSecond = float64(p.n) / took.Seconds()
	p.since = at
	p.n = 0
	return true
}

// Look ends the current measurement, however few tasks it has, and updates PerSecond. It ignores a measurement that
// has only just started, because even a fast pool may have finished no task in it.
func (p *Pace) Look(now time.Time) {
	switch took := now.Sub(p.since); {
	case p.since.IsZero():
		p.PerSecond = 0
	case took < lookTime:
		return
	default:
		p.PerSecond = float64(p.n) / took.Seconds()
	}
	p.since = time.Time{}
	p.n = 0
}

// In returns how many tasks finish in d at the measured rate.
func (p *Pace) In(d time.Duration) int { return int(p.PerSecond * d.Seconds()) }

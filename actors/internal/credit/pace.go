package credit

import "time"

// Pace measures how many tasks a pool finishes per second. By Little's law, the pool should prefetch
// as many jobs as it finishes in the time that it takes to fetch more. A Pace is not safe for
// concurrent use.
type Pace struct {
	PerSecond float64

	since time.Time // start of the current measurement; zero if none has started
	n     int
	fresh bool // PerSecond comes from Done, not from Look
}

const (
	paceTasks = 32 // minimum number of tasks in a measurement
	paceTime  = 10 * time.Millisecond
	freshTime = 100 * time.Millisecond // how long Look keeps a speed that Done has measured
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
	p.fresh = true
	return true
}

// Look ends the current measurement, however few tasks it has, and updates PerSecond. It changes nothing if Done
// has just measured the speed, because even a fast pool may have finished no task since then.
func (p *Pace) Look(now time.Time) {
	took := now.Sub(p.since)
	if p.fresh && took < freshTime {
		return
	}
	p.PerSecond = 0
	if !p.since.IsZero() && took > 0 {
		p.PerSecond = float64(p.n) / took.Seconds()
	}
	p.since = time.Time{}
	p.n = 0
	p.fresh = false
}

// In returns how many tasks finish in d at the measured rate.
func (p *Pace) In(d time.Duration) int { return int(p.PerSecond * d.Seconds()) }

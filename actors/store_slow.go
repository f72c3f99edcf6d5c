package actors

import (
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file warns when the job store works, but so slowly that it holds up the jobs.

const (
	measureEvery = time.Second
	slowWindow   = 5 * time.Second
	slowWrite    = 500 * time.Millisecond // the mean time of a write in one window that raises the warning
)

// writeMeter measures the mean time of the store's writes in consecutive windows.
type writeMeter struct {
	began time.Time
	first jobstore.Latency
	slow  time.Duration // the mean of the last window if it was slow, and otherwise 0
}

// observe updates m.slow. Writes that have waited for an outage do not count.
func (m *writeMeter) observe(now time.Time, l jobstore.Latency, usable bool) {
	if usable && now.Sub(m.began) < slowWindow-measureEvery/10 { // the timer is not exact
		return
	}
	mean := (l.Sum - m.first.Sum) / time.Duration(max(l.Count-m.first.Count, 1))
	*m = (writeMeter{began: now, first: l})
	if usable && mean >= slowWrite {
		m.slow = mean
	}
}

// measure raises or clears the warning. Only one goroutine calls it.
func (m *storeMonitor) measure(meter *writeMeter) {
	meter.observe(time.Now(), m.store.Latency(), m.hold.Load() == nil)
	old := time.Duration(m.slow.Swap(int64(meter.slow)))
	logWarningChanges(m.log, m.slowWarnings(old), m.slowWarnings(meter.slow))
}

// slowWarnings returns a warning for each pool with records, or none if mean is 0.
func (m *storeMonitor) slowWarnings(mean time.Duration) (all []supervisor.Warning) {
	if mean == 0 {
		return nil
	}
	for _, p := range m.pools.all() {
		if p.Store {
			all = append(all, supervisor.Warning{
				Kind: warning.StoreSlow, Name: p.Name,
				Cause:  fmt.Sprintf("The job store %s is slow: a write takes %v, and each job waits for two.", storeName(m.store), mean.Round(100*time.Millisecond)),
				Remedy: "Check the database's load, its disk and the network. Nothing is lost.",
			})
		}
	}
	return all
}

package combination

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"sync"
	"time"
)

const (
	sampleEvery = 100 * time.Millisecond
	maxSlowdown = 10 // by other processes; without a limit, a test on an overloaded host would never give up
)

// loadMonitor measures how busy the machine is.
type loadMonitor struct {
	mu      sync.Mutex
	samples loadHistory
}

// run blocks until ctx ends.
func (m *loadMonitor) run(ctx context.Context) {
	for last := now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(sampleEvery):
		}
		at := now()
		late := float64(at.since(last)) / float64(sampleEvery)
		m.mu.Lock()
		m.samples = append(m.samples, loadSample{at, max(1, late, min(runnablePerCPU(), maxSlowdown))})
		m.mu.Unlock()
		last = at
	}
}

// history returns the samples so far. The time since the last one counts as very slow, because
// the monitor may not have run yet after a freeze.
func (m *loadMonitor) history() loadHistory {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := len(m.samples)
	return append(m.samples[:n:n], loadSample{now(), 1000})
}

// runnablePerCPU is the number of other threads that want to run now, for each CPU. It is 0
// on systems without /proc.
func runnablePerCPU() float64 {
	text, _ := os.ReadFile("/proc/loadavg")
	var average float64
	var runnable int
	if _, err := fmt.Sscanf(string(text), "%f %f %f %d/", &average, &average, &average, &runnable); err != nil {
		return 0
	}
	return float64(runnable-1) / float64(runtime.NumCPU())
}

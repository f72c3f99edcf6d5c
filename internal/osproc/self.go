package osproc

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"
)

// ExplainMissingCwd adds a hint to a "not found" error for a relative path if the cause is that this
// program's working directory no longer exists. That happens when a deployment deletes or replaces
// the directory.
func ExplainMissingCwd(err error, path string) error {
	if !errors.Is(err, fs.ErrNotExist) || filepath.IsAbs(path) {
		return err
	}
	if _, gone := os.Getwd(); gone == nil {
		return err
	}
	return fmt.Errorf("%w: the working directory of this program was deleted or replaced; restart it from the new one", err)
}

// sampleInterval is the shortest time between two measurements. The kernel counts CPU time in ticks
// of 10 ms, so shorter intervals would be inaccurate.
const sampleInterval = time.Second

// Self measures the resource usage of this program, excluding its child processes. The zero value is
// ready to use, and it is safe for concurrent use.
type Self struct{ last atomic.Pointer[selfUsage] }

type selfUsage struct {
	at  time.Time
	cpu time.Duration // CPU time since the program started
	Usage
}

// Usage is the resource usage of a program. It is zero on systems where it cannot be measured.
type Usage struct {
	RSS int64   // bytes
	CPU float64 // percent of one CPU
}

// Usage returns the current usage, cached for up to a second. CPU is the average since the previous
// measurement, and 0 in the first one.
func (s *Self) Usage() Usage { return s.usage(time.Now(), statSelf) }

func (s *Self) usage(now time.Time, read func() (Stat, error)) Usage {
	old := s.last.Load()
	if old != nil && now.Sub(old.at) < sampleInterval {
		return old.Usage
	}
	stat, err := read()
	if err != nil {
		return Usage{}
	}
	fresh := &selfUsage{at: now, cpu: stat.CPU, Usage: Usage{RSS: stat.RSS}}
	if old != nil {
		fresh.CPU = 100 * float64(stat.CPU-old.cpu) / float64(now.Sub(old.at))
	}
	s.last.CompareAndSwap(old, fresh)
	return fresh.Usage
}

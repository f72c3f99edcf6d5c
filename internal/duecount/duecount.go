package duecount

import (
	"math/bits"
	"sync"
	"time"
)

// Counter counts messages by the time at which they are due. The zero value is ready for use.
type Counter struct {
	mu      sync.Mutex
	buckets map[int64]int64 // messages, by the Unix time at which they are due
	pruned  int64           // Unix time of the last removal of past buckets
}

// Waiting describes the messages that are not yet due. Its times are zero if there are none.
type Waiting struct {
	Count       int64
	First, Last time.Time // when they are due
}

// Add counts a message that is due after wait. The due time is rounded up by at most a second or
// 1/32 of wait, so that memory does not grow with the number of messages.
func (c *Counter) Add(now time.Time, wait time.Duration) {
	step := int64(1) << bits.Len64(uint64(max(wait, 0)/time.Second/64)) //nolint:gosec // not negative
	due := (now.Add(wait).Unix()/step + 1) * step
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.buckets == nil {
		c.buckets = map[int64]int64{}
	}
	c.prune(now.Unix())
	c.buckets[due]++
}

// Read returns the messages that are due after now.
func (c *Counter) Read(now time.Time) (w Waiting) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.prune(now.Unix())
	for unix, n := range c.buckets {
		due := time.Unix(unix, 0)
		if w.Count == 0 || due.Before(w.First) {
			w.First = due
		}
		if due.After(w.Last) {
			w.Last = due
		}
		w.Count += n
	}
	return w
}

func (c *Counter) prune(now int64) {
	if now == c.pruned {
		return
	}
	c.pruned = now
	for due := range c.buckets {
		if due <= now {
			delete(c.buckets, due)
		}
	}
}

package duecount

import (
	"maps"
	"math/bits"
	"sync"
	"time"
)

// Counter counts messages by the time at which they are due. The zero value is ready for use.
type Counter struct {
	mu      sync.Mutex      // Mutex: held only to read and update the fields
	buckets map[int64]int64 // messages, by the Unix time in milliseconds at which they are due
	pruned  int64           // Unix time of the last removal of past buckets
}

// Waiting describes the messages that are not yet due. Its times are zero if there are none.
type Waiting struct {
	Count       int64
	First, Last time.Time // when they are due
}

// Add counts a message that is due after wait. The due time is rounded down by at most 1/32 of
// wait, so that memory does not grow with the number of messages. Rounding up would count a job
// twice when its retry fails immediately.
func (c *Counter) Add(now time.Time, wait time.Duration) {
	step := int64(1) << bits.Len64(uint64(max(wait, 0)/time.Millisecond/64))
	due := now.Add(wait).UnixMilli() / step * step
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.buckets == nil {
		c.buckets = map[int64]int64{}
	}
	if now.Unix() != c.pruned {
		c.prune(now)
	}
	c.buckets[due]++
}

// Read returns the messages that are due after now.
func (c *Counter) Read(now time.Time) (w Waiting) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.prune(now)
	for unix, n := range c.buckets {
		due := time.UnixMilli(unix)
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

func (c *Counter) prune(now time.Time) {
	c.pruned = now.Unix()
	maps.DeleteFunc(c.buckets, func(due, _ int64) bool { return due <= now.UnixMilli() })
}

package actors

import (
	"maps"
	"math/bits"
	"sync"
	"time"
)

// dueCounter counts messages that wait in the broker's delay queues until they are due. The zero value is ready for
// use, and it is safe for concurrent use.
//
// All pools share the delay queues, and the broker cannot tell whose messages are in them without reading each one.
// So a pool counts the retries and deferred jobs that it sends there.
type dueCounter struct {
	mu      sync.Mutex      // Mutex: held only to read and update the fields
	buckets map[int64]int64 // messages, by the Unix time in milliseconds at which they are due
	pruned  int64           // Unix time of the last removal of past buckets
}

// notYetDue describes the messages that are not yet due. Its times are zero if there are none.
type notYetDue struct {
	Count       int64
	First, Last time.Time // when they are due
}

// Add counts a message that is due after wait. The due time is rounded down by at most 1/32 of
// wait, so that memory does not grow with the number of messages. Rounding up would count a job
// twice when its retry fails immediately.
func (c *dueCounter) Add(now time.Time, wait time.Duration) {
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
func (c *dueCounter) Read(now time.Time) (w notYetDue) {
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

func (c *dueCounter) prune(now time.Time) {
	c.pruned = now.Unix()
	maps.DeleteFunc(c.buckets, func(due, _ int64) bool { return due <= now.UnixMilli() })
}

package actors

import (
	"sync/atomic"
	"time"
)

// deferredTasks counts the tasks that fair queuing has sent to the delay queues, by the second in
// which they return. The broker cannot tell which pool they belong to without reading them. The
// router writes, and any goroutine may read.
type deferredTasks struct {
	seconds [1024]struct{ unix, tasks atomic.Int64 } // a ring that covers the longest wait, 10 minutes
}

func (d *deferredTasks) add(due time.Time) {
	unix := due.Unix() + 1
	s := &d.seconds[unix%int64(len(d.seconds))]
	if s.unix.Load() != unix {
		s.tasks.Store(0)
		s.unix.Store(unix)
	}
	s.tasks.Add(1)
}

// read returns how many tasks are not yet due, and when the last of them is. d may be nil.
func (d *deferredTasks) read(now time.Time) (tasks int64, until time.Time) {
	if d == nil {
		return 0, time.Time{}
	}
	for i := range d.seconds {
		if due := time.Unix(d.seconds[i].unix.Load(), 0); due.After(now) {
			tasks, until = tasks+d.seconds[i].tasks.Load(), later(until, due)
		}
	}
	return tasks, until
}

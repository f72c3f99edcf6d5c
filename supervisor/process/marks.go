package process

import (
	"net/url"
	"sync/atomic"
	"time"
)

// marks says which task has printed a line. The time at which a line is read cannot tell: its
// pipe is not that of the replies. So a task may come with a mark, which its worker prints before
// it and takes back after it (see osproc.Line). That takes longer than a short task, so a worker
// that is fast and prints nothing gets few of them.
type marks struct {
	silent atomic.Int32 // tasks with a mark since the last line
	last   time.Time    // when one got a mark; of the actor
}

const (
	silentTasks = 100                   // after so many, a worker counts as one that prints nothing
	markEvery   = 20 * time.Millisecond // then

	linesRead = time.Second // after the end of their task
)

// of is the mark for the task with that id, if it gets one.
func (m *marks) of(id string, now time.Time) string {
	if m.silent.Load() < silentTasks {
		m.silent.Add(1)
	} else if now.Sub(m.last) < markEvery {
		return ""
	}
	m.last = now
	return url.PathEscape(id) // a shell can cut it out of the frame, and it has no line end
}

// printed is told the mark of each line, and returns the id of its task.
func (m *marks) printed(mark string) string {
	m.silent.Store(0)
	id, _ := url.PathUnescape(mark) // what is not ours is no id
	return id
}

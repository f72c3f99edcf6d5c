package process

import (
	"net/url"
	"sync/atomic"
	"time"
)

// marks attributes a worker's output lines to tasks. The time at which a line is read is not enough,
// because output and replies arrive on different pipes. So a task can carry a mark, which the worker
// prints before the task and clears after it (see osproc.Line). Printing marks takes longer than a
// short task does, so a fast worker that prints nothing gets only a few.
type marks struct {
	silent atomic.Int32 // marked tasks since the last line of output
	last   time.Time    // when a task last got a mark; accessed only by the actor
}

const (
	silentTasks = 100                   // after this many marked tasks without output, a worker counts as silent
	markEvery   = 20 * time.Millisecond // shortest interval between marks for a silent worker

	linesRead = time.Second // time after which the output of a finished task is assumed to have been read
)

// forTask returns the mark for the task with the given id, or "" if the task gets none.
func (m *marks) forTask(id string, now time.Time) string {
	if m.silent.Load() < silentTasks {
		m.silent.Add(1)
	} else if now.Sub(m.last) < markEvery {
		return ""
	}
	m.last = now
	return url.PathEscape(id) // escaped so that it has no line break, and a shell can cut it out of the frame
}

// printed records that the worker has printed a line, and returns the task id in the line's mark.
func (m *marks) printed(mark string) string {
	m.silent.Store(0)
	id, _ := url.PathUnescape(mark) // an invalid mark gives an empty id
	return id
}

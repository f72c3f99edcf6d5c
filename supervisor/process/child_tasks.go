package process

import (
	"slices"
	"sync"
	"time"
)

// openTasks lets the reader goroutine of a process find the task that a log or send frame belongs to.
// It also lets Inspect find the overdue tasks. The zero value is empty.
type openTasks struct {
	// Mutex: the actor adds and removes tasks while the reader looks them up. It is never held while
	// blocking.
	mu      sync.Mutex
	byID    map[uint64]*call
	overdue []overdueTask // oldest first
}

type overdueTask struct {
	call  *call
	since time.Time
}

func (o *openTasks) add(c *call) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byID == nil {
		o.byID = map[uint64]*call{}
	}
	o.byID[c.frameID] = c
}

func (o *openTasks) remove(c *call) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.byID, c.frameID)
	if c.overdue {
		o.overdue = slices.DeleteFunc(o.overdue, func(t overdueTask) bool { return t.call == c })
	}
}

func (o *openTasks) markOverdue(c *call, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.overdue = append(o.overdue, overdueTask{c, now})
}

// countOverdue returns the number of overdue tasks, and the oldest of them.
func (o *openTasks) countOverdue() (int, overdueTask) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.overdue) == 0 {
		return 0, overdueTask{}
	}
	return len(o.overdue), o.overdue[0]
}

// find returns the open task with the given frame id, or nil.
func (o *openTasks) find(id uint64) *call {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.byID[id]
}

// hasUpTo reports whether a task with at most the given frame id is open.
func (o *openTasks) hasUpTo(id uint64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	for open := range o.byID {
		if open <= id {
			return true
		}
	}
	return false
}

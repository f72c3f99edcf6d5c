package process

import (
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/osproc"
)

// This file decides where a task waits while its process is busy. Queueing short tasks saves a
// round trip for each, but a queued task must never be stuck behind a long one. So:
//
//   - A process has a queue only while it is fast: it has finished a short task, and has neither
//     stalled nor had a task cancelled since.
//   - A queued task is written to the pipe only if it can be taken out again. Any other task
//     waits in the slot until the process can begin it.
//   - When a process stops being fast, the slot returns all queued tasks to their callers.

const (
	// stallTime is how long a busy process may go without beginning a task before it counts as
	// stalled. A process that waits for a CPU needs some milliseconds for the shortest task.
	stallTime = 10 * time.Millisecond

	// pipeTasks is how many unanswered tasks a process may have when one is queued in its pipe.
	// The rest of the pipe is for other frames, so a write to a busy process never blocks.
	pipeTasks = osproc.PipePackets - 8

	// expiryMargin is more than a task can wait in a pipe, which is pipeTasks * stallTime. A
	// task that expires sooner waits in the slot, where its expiry is checked before it begins.
	expiryMargin = time.Second
)

// Capacity is how many tasks a slot wants at the moment. It is zero while the slot has no
// process that takes tasks.
type Capacity struct {
	Running int // tasks that its process runs concurrently
	Queued  int // further tasks that may wait for those; 0 unless its tasks are short
}

// capacity returns the Capacity of the current worker.
func (m *machine) capacity() Capacity {
	w := m.current
	if w == nil || !w.takesTasks() {
		return Capacity{}
	}
	c := Capacity{Running: w.tasks.slots}
	if w.tasks.fast {
		c.Queued = w.tasks.queueSize()
	}
	return c
}

func (m *machine) reportCapacity() {
	if c := m.capacity(); c != m.reported {
		m.reported = c
		m.do(effCapacity{c})
	}
}

// onRun accepts a task if the current worker has room for it. No task waits here for a worker
// to start: the caller can give it to another slot.
func (m *machine) onRun(c *call) {
	w := m.current
	if w == nil || !w.takesTasks() {
		m.do(effResult{0, c, ErrNotStarted})
		return
	}
	held := len(w.tasks.open) + len(m.waiting)
	if held >= w.tasks.opts.Pipeline+w.tasks.ahead {
		m.do(effResult{0, c, ErrNotStarted})
		return
	}
	c.pinned = !c.offered && held < w.tasks.opts.Pipeline
	m.waiting = append(m.waiting, c)
	m.dispatch() // now, before the timers are checked, because a new task changes when the next ping is due
}

// dispatch writes waiting tasks to the current worker, in order, for as long as it can take them.
// Tasks that should not wait any longer are returned to their callers.
func (m *machine) dispatch() {
	w := m.current
	n := 0
	for ; n < len(m.waiting) && w != nil && w.takesTasks(); n++ {
		c := m.waiting[n]
		if m.due(c.expires) {
			m.do(effResult{0, c, ErrTakenBack})
			continue
		}
		if wait := w.postponement(c); wait > 0 {
			m.do(effResult{0, c, &PostponedError{wait}})
			continue
		}
		if w.tasks.busy() && !w.tasks.fitsPipe(c) {
			break
		}
		w.noteTrial(c)
		w.run(c)
	}
	m.waiting = slices.Delete(m.waiting, 0, n)
	m.reportCapacity() // before the tasks are returned, so that the caller does not offer them to this slot again
	if m.reported.Queued > 0 {
		return
	}
	m.waiting = slices.DeleteFunc(m.waiting, func(c *call) bool {
		switch {
		case m.reported.Running == 0:
			m.do(effResult{0, c, ErrNotStarted})
		case c.pinned:
			return false
		default:
			m.do(effResult{0, c, ErrTakenBack})
		}
		return true
	})
}

// withdraw returns a task that waits in the slot to its caller, and reports whether it did.
func (m *machine) withdraw(c *call) bool {
	i := slices.Index(m.waiting, c)
	if i >= 0 {
		m.waiting = slices.Delete(m.waiting, i, i+1)
		m.do(effResult{0, c, ErrTakenBack})
	}
	return i >= 0
}

// busy reports whether the worker is running as many tasks as it can.
func (p *pipeline) busy() bool { return len(p.open) >= p.slots }

// queueSize is how many tasks may wait for the worker while it is fast.
func (p *pipeline) queueSize() int { return max(p.opts.Pipeline-p.opts.Concurrency, 0) + p.ahead }

// fitsPipe reports whether c may be written to the worker while that is busy. Tasks are taken back
// packet by packet, so the pipe must not hold a frame that spans several packets: the worker might
// have read part of it.
func (p *pipeline) fitsPipe(c *call) bool {
	switch {
	case !p.packets || !p.fast || p.requests || c.pinned:
		return false
	case c.large || p.large > 0 || len(p.open) >= pipeTasks:
		return false
	case slices.ContainsFunc(p.open, func(earlier *call) bool { return earlier.retry }): // it may break the process again
		return false
	}
	return c.expires.IsZero() || c.expires.Sub(p.now) > expiryMargin
}

// stallAt returns when the worker stops counting as fast unless it starts another task, or zero if
// that does not apply.
func (p *pipeline) stallAt() time.Time {
	if !p.fast || !p.busy() {
		return time.Time{}
	}
	return p.open[p.slots-1].began.Add(stallTime)
}

// noteEnd is called when the worker has replied to c. If c was short, the worker counts as fast.
func (p *pipeline) noteEnd(c *call) {
	if p.queueSize() > 0 && c.cancelled == "" && p.now.Sub(c.began) < stallTime {
		p.fast = true
	}
}

// stopQueueing takes back what waits in the pipe, and queues nothing until a short task has ended.
func (p *pipeline) stopQueueing() {
	if p.fast && len(p.open) > p.slots {
		p.do(effTakeBack{p.worker})
	}
	p.fast = false
}

// isLarge reports whether the frame of the task with the given message id may need more than one pipe
// packet. Fields that are set later, when the frame is written, are counted at their maximum length.
func isLarge(f mwp.Frame, r taskRef) bool {
	f.ID = 1<<53 - 1
	f.Deadline = 1<<63 - 1
	f.Mark = r.mark()
	var header [512]byte
	return f.BodyLen() > osproc.Packet || len(mwp.AppendHeader(header[:0], &f))+f.BodyLen() > osproc.Packet
}

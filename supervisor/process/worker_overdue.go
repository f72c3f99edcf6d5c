package process

import "time"

// This file handles an overdue task: one that has reached its hard timeout or has ignored a
// cancellation. Only the end of its process can stop it. If the process has other tasks, it gets no new
// ones and is replaced, and is stopped when the others have ended. It is stopped earlier only if it no
// longer responds, because it then cannot finish them.
//
// A process is not replaced while an earlier one of its slot still exists, and keeps taking tasks until
// then. Otherwise each timeout could add a process, until the machine runs out of memory.

const (
	// silenceLimit is how long a worker with an overdue task may take to respond.
	silenceLimit = 10 * time.Second
	// responseInterval is how often such a worker is asked to respond.
	responseInterval = 2 * time.Second
)

// overdueState is what a worker knows about its overdue tasks.
type overdueState struct {
	since   time.Time // when it last went from no overdue task to one
	drained bool      // it was drained because of an overdue task, so it needs a successor
	// recent are the tasks that have become overdue since the worker's last frame. The first may have
	// blocked the whole process, so the others are not at fault until the worker has responded.
	recent []*call
	last   *call // the last task that was the first in recent

	cleaning *call // the task that awaitCleanup has cancelled, or nil
}

// checkOverdue handles the tasks that have just become overdue, and stops the worker when waiting no
// longer helps any other task.
func (w *worker) checkOverdue() {
	found := w.tasks.checkTimeouts()
	if w.tasks.overdue == 0 {
		return
	}
	o := &w.overdue
	first := len(found) == w.tasks.overdue
	if first {
		o.since = w.now
	}
	o.recent = append(o.recent, found...)
	if len(o.recent) > 0 {
		o.last = o.recent[0]
	}
	others := len(w.tasks.running()) - w.tasks.overdue
	nothingToWaitFor := others <= 0 && len(o.recent) <= 1
	silent := !first && w.due(w.silentAt())
	if nothingToWaitFor || silent {
		w.stopForOverdue()
		return
	}
	for _, c := range found {
		w.tasks.cancel(c, cancelTimeout) // without a soft timeout it has not been asked yet
		w.do(effOverdue{w.key, c, others})
	}
}

// stopForOverdue stops the worker, and blames the tasks that were overdue by their own fault.
func (w *worker) stopForOverdue() {
	o := &w.overdue
	w.culprit = o.last
	if w.tasks.find(o.last.frameID) == nil { // it has ended meanwhile
		w.culprit = w.tasks.firstOverdue()
	}
	for _, c := range o.recent {
		c.excused = c != w.culprit
	}
	if w.mayCleanUp() {
		w.awaitCleanup()
		return
	}
	w.force(w.culprit.overdueCause())
}

// mayCleanUp reports whether the overdue task should be cancelled before its worker is stopped. A stack dump
// must show where the task hangs, and the worker must not start a task from its pipe afterwards.
func (w *worker) mayCleanUp() bool {
	wanted := w.opts.Timeout.CleanUp && w.opts.Timeout.DumpSignal == 0
	nothingFollows := len(w.tasks.open) == 1 || w.tasks.packets
	return wanted && nothingFollows && w.tasks.canCancel && w.culprit.cancelled == ""
}

// awaitCleanup cancels the overdue task. The worker gets SIGTERM when it replies, or when its time is up.
func (w *worker) awaitCleanup() {
	w.setCause(WhyTimeout, nil)
	w.do(effDump{w.key, 0})
	w.tasks.cancel(w.culprit, cancelTimeout)
	w.overdue.cleaning = w.culprit
	w.phase = dumping
	w.until = deadlines{dump: w.now.Add(min(w.opts.Timeout.KillAfter, cancelTime))}
}

// overdueCause returns the Why constant and the details for an overdue task.
func (c *call) overdueCause() (why string, err error) {
	switch c.cancelled {
	case cancelRevoked:
		return WhyOperator, errIgnoredCancel
	case cancelShutdown:
		return WhyShutdown, errIgnoredCancel
	default:
		return WhyTimeout, nil
	}
}

// overduePingAt returns when a worker with an overdue task is next pinged, or zero if it is not. A
// worker with the capability pull may read nothing after the drain frame. It sends heartbeats instead.
func (w *worker) overduePingAt() time.Time {
	switch {
	case w.tasks.pull || !w.liveness.pinged.IsZero():
		return time.Time{}
	case len(w.overdue.recent) > 0:
		return w.now
	default:
		return w.liveness.lastFrame.Add(responseInterval)
	}
}

// silentAt returns when a worker with an overdue task counts as unresponsive, or zero if it does not
// owe a response.
func (w *worker) silentAt() time.Time {
	l := &w.liveness
	switch {
	case w.tasks.overdue == 0:
		return time.Time{}
	case !w.tasks.pull && l.pinged.IsZero():
		return time.Time{}
	case !w.tasks.pull:
		return l.pinged.Add(silenceLimit)
	case l.lastFrame.After(w.overdue.since):
		return l.lastFrame.Add(silenceLimit)
	default:
		return w.overdue.since.Add(silenceLimit)
	}
}

// beatInterval returns how often a busy worker is asked to send a heartbeat, or 0 for never.
func (w *worker) beatInterval() time.Duration {
	every := w.opts.Watchdog / 3
	if w.tasks.pull && w.tasks.slots > 1 && (every == 0 || every > responseInterval) {
		return responseInterval
	}
	return every
}

// replaceOverdue drains the current worker if it has an overdue task and no predecessor, and starts its
// successor. Unlike in strict recycling, it does not wait for the worker to exit, which may take as long
// as the longest of its other tasks.
func (m *machine) replaceOverdue() {
	w := m.current
	if w == nil || w.phase != ready || w != m.workers[0] {
		return
	}
	if w.tasks.overdue > 0 {
		w.overdue.drained = true
		w.leave()
	}
	if w.overdue.drained && m.next == nil && !m.ending && !m.stopping && !m.now.Before(m.retryAt) {
		m.startSuccessor()
	}
}

// noteOverdue records for Inspect that a task keeps running after its timeout or cancellation, and logs
// why.
func (c *child) noteOverdue(e effOverdue, now time.Time) {
	c.tasks.markOverdue(e.call, now)
	c.log.Warn("a job has not ended after its timeout or cancellation: its process is stopped when its other jobs have ended",
		"task", e.call.name, "task_id", e.call.label(), "other_jobs", e.others)
}

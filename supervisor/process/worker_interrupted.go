package process

import (
	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/stop"
)

// This file finds out whether a task was told to stop. The task's context cannot say that: it knows nothing of
// this package's timeouts and signals, and it also ends if the worker has no way to hear of it.

// enforceLimits is called before a frame is handled. A worker knows its time limits and may stop a task by
// itself, so its frame can arrive before the timer has fired.
func (w *worker) enforceLimits() {
	if w.phase == ready && w.due(w.until.leave) {
		w.term()
	}
	if w.phase == ready && w.due(w.tasks.nextTimeout) {
		w.checkOverdue()
	}
}

// stopReason returns why the task of c has been told to stop.
func (w *worker) stopReason(c *call) stop.Reason {
	switch {
	case c.cancelled == cancelRevoked:
		return stop.Cancel
	case c.cancelled == cancelTimeout, c.cancelled == "" && c.overdue:
		return stop.Timeout
	case c.cancelled == cancelShutdown && w.tasks.canCancel && w.hearsCancel, w.terminated:
		return stop.Runtime
	}
	return stop.None
}

// outcomeOf returns the result of the task c, to which the worker has replied with f.
func (w *worker) outcomeOf(c *call, f *mwp.Frame) error {
	if isUnknownTask(c, f, w.defined) {
		return unknownTask(c, f, w.defined)
	}
	err := replyError(f, c.cancelled)
	if c.raw { // Celery and Dramatiq have already stored the result and sent the jobs that follow
		return err
	}
	reason := w.stopReason(c)
	if reason == stop.None && f.Kind == kindCancelled && f.Message == cancelShutdown { // the worker stops by itself
		reason = stop.Runtime
	}
	return reason.Outcome(err)
}

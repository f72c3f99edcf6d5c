package process

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/osproc"
)

// This file stops a worker, gracefully or by force, and explains its exit.

// closed is called when no more frames can be read from the worker.
func (w *worker) closed(err error) {
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		w.kill(WhyProtocol, err)
		return
	}
	w.pipeClosed(err)
	if !w.tasks.empty() { // it can no longer reply to its tasks, so do not wait for them even if it is being drained
		w.expectExit()
	}
}

// broken is called when no more frames can be written to the worker.
func (w *worker) broken(ev evBroken) {
	if ev.hung {
		w.force(WhyHung, ev.err)
		return
	}
	for _, c := range w.tasks.open {
		c.unsent = ev.id != 0 && c.frameID >= ev.id
	}
	w.pipeClosed(ev.err)
}

// exited marks the tasks from id unread onwards as never started. It does so only if the worker
// exited by itself. Otherwise a program that never reads its pipe would be given the same tasks
// forever, at no cost in attempts.
func (w *worker) exited(unread uint64) {
	if w.why != "" || unread == 0 {
		return
	}
	for _, c := range w.tasks.open {
		c.unsent = c.unsent || c.frameID >= unread
	}
}

// pipeClosed limits how long a worker may live after one of its pipes has closed. A worker that is
// being drained already has its own deadline.
func (w *worker) pipeClosed(err error) {
	w.err = cmp.Or(w.err, err)
	if !w.leaving {
		w.expectExit()
	}
}

// expectExit gives a worker whose pipe is closed a moment to exit.
func (w *worker) expectExit() {
	if w.phase < dumping && w.until.exit.IsZero() {
		w.until.exit = w.now.Add(closedTime)
	}
}

// kill kills the worker immediately.
func (w *worker) kill(why string, err error) {
	w.setCause(why, err)
	w.phase = ended
	w.until = deadlines{}
	w.do(effKill{w.key})
}

// force stops a hung worker in steps: the dump signal if one is configured, then SIGTERM, then
// SIGKILL.
func (w *worker) force(why string, err error) {
	if w.phase >= dumping {
		return
	}
	w.setCause(why, err)
	if w.phase == spawning { // there is no process to dump yet
		w.term()
		return
	}
	w.do(effDump{w.key, w.opts.Timeout.DumpSignal})
	if w.opts.Timeout.DumpSignal == 0 {
		w.term()
		return
	}
	w.phase = dumping
	w.until = deadlines{dump: w.now.Add(dumpTime)}
}

func (w *worker) term() {
	w.terminated = true
	w.phase = ended
	w.until = deadlines{}
	w.do(effTerm{w.key})
}

// setCause records why the worker is being stopped. The first cause is kept, except that a protocol
// violation overrides it, because later frames must then be ignored.
func (w *worker) setCause(why string, err error) {
	if w.why == "" || why == WhyProtocol {
		w.why = why
		w.err = err
	}
}

// leave drains a worker that is being replaced. It finishes its tasks, limited only by their
// timeouts, and then exits.
func (w *worker) leave() { w.drain(w.opts.Timeout.Hard) }

// endWithSlot drains the worker when the slot shuts down. The worker gets DrainTimeout to finish, but
// is stopped immediately if all its tasks have been cancelled.
func (w *worker) endWithSlot() {
	if w.phase == ready {
		if w.tasks.allRevoked() {
			w.leaving = true
			w.asked = true
			w.term()
			return
		}
		w.until.leave = earliest(w.until.leave, w.now.Add(w.opts.DrainTimeout))
	}
	w.drain(w.opts.DrainTimeout)
}

func (w *worker) drain(left time.Duration) {
	switch {
	case w.phase >= dumping:
		w.leaving = true
		w.asked = w.asked || w.why == ""
	case w.phase < ready: // it is still starting, so it has no tasks
		w.leaving = true
		w.asked = true
		w.term()
	case !w.leaving: // a worker that is leaving has already been sent the drain frame
		w.leaving = true
		w.asked = true
		if w.tasks.empty() {
			w.until.exit = time.Time{}
		}
		w.do(effDrain{w.key, left})
		w.limitExit()
	}
}

// limitExit limits how long a drained worker may live after its last task has ended.
func (w *worker) limitExit() {
	if w.leaving && w.phase == ready && w.tasks.empty() {
		w.until.leave = earliest(w.until.leave, w.now.Add(cmp.Or(w.opts.ExitTimeout, exitTime)))
	}
}

// cause returns the Why constant that explains the worker's exit.
func (w *worker) cause(exit osproc.Exit) string {
	switch {
	case w.why != "":
		return w.why
	case exit.Cause == osproc.OOMCgroup || exit.Cause == osproc.OOMHost:
		return WhyMemory
	case w.phase < ready:
		return WhyStart
	case w.phase == ended && w.leaving:
		return WhyShutdown
	default:
		return WhyExit
	}
}

// crashReport returns the crash report for a worker that has exited.
func (w *worker) crashReport(why string, exit osproc.Exit) Autopsy {
	a := Autopsy{Exit: exit, Why: why}
	if w.tasks.slots == 0 { // it never sent its hello frame
		a.Step = w.step
	}
	if w.err != nil {
		a.Error = w.err.Error()
	}
	if running := w.tasks.running(); len(running) > 0 {
		c := running[0]
		if slices.Contains(running, w.culprit) {
			c = w.culprit
		}
		a.Task = c.label()
		a.For = w.now.Sub(c.began)
	}
	if w.asked && w.tasks.empty() {
		a.Why = ""
	}
	return a
}

// loss returns the error for a task whose worker has died.
func (w *worker) loss(c *call, why string, exit osproc.Exit) error {
	running := w.tasks.running()
	switch at, _ := w.tasks.index(c.frameID); {
	case c.unsent || at >= len(running):
		return ErrNotStarted
	case c.overdue && !c.excused: // however the process has ended
		why, err := c.overdueCause()
		if why == WhyTimeout { // the exit gives only the age of the process
			what := "did not stop at"
			if c == w.overdue.cleaning {
				what = "was cancelled at"
			}
			err = fmt.Errorf("the job %s its timeout, and had run for %v", what, w.now.Sub(c.began).Round(time.Millisecond))
		}
		return &LostError{Why: why, Exit: exit, Err: err, Company: len(running) - 1}
	case w.culprit != nil:
		why = WhyNeighbour
	case why == WhyExit && osproc.GotSigtermToAll(exit) && !c.raw: // the workers of Celery and Dramatiq survive that signal
		why = WhyShutdown
	}
	return &LostError{Why: why, Exit: exit, Err: w.err, Company: len(running) - 1}
}

// blameless reports whether the exit gives no reason to think that the worker program is broken. That
// is so if the exit was requested, if a task was the likely cause, or if the worker had already
// completed a task. A job during which another worker has died before counts as the likely cause.
func (w *worker) blameless(why string) bool {
	switch {
	case slices.ContainsFunc(w.tasks.running(), func(c *call) bool { return c.suspect }):
		return true
	case w.asked || w.done > 0 || why == WhyOperator || why == WhyTimeout || why == WhyWatchdog:
		return true
	default:
		return why == WhyMemory && !w.tasks.empty()
	}
}

package actors

import (
	"context"
	"log/slog"
	"time"
)

// TaskDone is the message that is logged at debug level for each task that succeeds.
//
// It is for internal use, and may change in any release.
const TaskDone = "task done"

// logDone logs a finished task. It runs on the task's goroutine after the router has been notified,
// so that a blocked terminal delays neither the router nor the ack.
func (w *worker) logDone(x *run, v *disposition) {
	w.pool.reportMissingResult(x, v)
	switch log := w.pool.log; {
	case v.action != ackIt:
	case v.reason == reasonExpired:
		log.Info("dropping a job that has expired", w.pool.logAttrs(x, "err", v.err)...)
	case v.reason == reasonSuspended:
		log.Debug("the job is suspended until its wait is over", w.pool.logAttrs(x, "step", v.suspension.Waits[0].Name)...)
	case v.reason == reasonReplaced:
		log.Debug("skipping a job that a later one has replaced", w.pool.logAttrs(x)...)
	case v.reason == reasonDuplicate, v.reason == reasonDropped:
		log.Info("skipping a job, because another one does or has done its work", w.pool.logAttrs(x, "reason", v.reason)...)
	case log.Enabled(context.Background(), slog.LevelDebug):
		log.Debug(TaskDone, w.pool.logAttrs(x, "took", x.endedAt.Sub(x.beganAt).Round(time.Microsecond))...)
	}
}

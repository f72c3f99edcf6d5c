package metrics

import (
	"strings"

	"github.com/magne-actors/magne-actors/actors"
)

// taskFamilies are the metrics of each task. The pool limits the names, so a sender cannot create series.
type taskFamilies struct{ attempts, seconds *family }

func (f *families) ofTasks() {
	f.tasks.attempts = f.counter("task_attempts_total", "Attempts of a task that have ended.", "pool", "task", "outcome")
	f.tasks.seconds = f.counter("task_attempt_seconds_total", "Total duration of the attempts in magne_task_attempts_total.", "pool", "task", "outcome")
}

func (f taskFamilies) collect(e emitter, s *actors.PoolStats) {
	for _, t := range s.Tasks {
		name := strings.ToValidUTF8(t.Name, "?") // emit panics otherwise
		emit := func(outcome string, a actors.Attempts) {
			e.emit(f.attempts, float64(a.Count), s.Pool, name, outcome)
			e.emit(f.seconds, a.Seconds, s.Pool, name, outcome)
		}
		emit("succeeded", t.Succeeded)
		emit("failed", t.Failed)
		emit("snoozed", t.Snoozed)
		emit("other", t.Other)
	}
}

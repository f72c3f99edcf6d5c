package actors

import "log/slog"

// Package httptask calls these methods, because a response that cannot be a result is not an error.

// ResultLimit returns the size in bytes of the largest result that is passed on, and the
// setting that determines it. Of the steps of a chain, only the last has its result recorded.
func (t *taskContext) ResultLimit() (size int, setting string) {
	p := t.run.generation.pool
	if t.run.record.Load() != nil && len(t.run.task.Load().Then) == 0 {
		if stored := p.records.Options().MaxResult; stored < p.MaxBody {
			return stored, "store.max_result"
		}
	}
	return p.MaxBody, "max_body"
}

// NoResult logs why the task has no result. That is a warning if the next step of a chain takes it.
func (t *taskContext) NoResult(reason string) {
	m := t.run.task.Load()
	level := slog.LevelDebug
	if passesResult(m) {
		level = slog.LevelWarn
	}
	t.run.generation.pool.log.Log(t, level, "the job's result is null", "task", m.Name, "task_id", m.ID, "reason", reason)
}

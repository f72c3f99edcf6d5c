package actors

import (
	"log/slog"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// This file reports the results and the progress messages that do not arrive whole.

// reportMissingResult reports the result of a successful job that its caller or its record does not get.
func (p *pool) reportMissingResult(x *run, v *disposition) {
	r := x.context.result.Load()
	if r == nil || r.missing == "" {
		return
	}
	succeeded := v.action == ackIt && v.reason == "" && x.context.retried.Load() == nil
	if succeeded && len(x.task.Load().Then) == 0 { // a chain that needs the result has become a dead letter
		p.reportDroppedResult(x, r.missing)
	}
}

// reportDroppedResult counts a dropped result, and logs it at most once a minute for each task.
func (p *pool) reportDroppedResult(x *run, why string) {
	if total, isDue := p.outcomes.tasks.noteDroppedResult(x.task.Load().Name, time.Now()); isDue {
		p.log.Warn("a job is done, but its result is dropped", p.logAttrs(x, "reason", why, "total", total)...)
	}
}

// reportCutProgress logs the first progress message of each task that is too long for a record.
func (p *pool) reportCutProgress(x *run) {
	if p.outcomes.tasks.noteCutProgress(x.task.Load().Name) {
		p.log.Warn("a progress message is cut: shorten it, or save the text elsewhere and report a reference",
			p.logAttrs(x, "limit_bytes", jobrecord.MaxProgress)...)
	}
}

// Package httptask calls the methods below, because a response that cannot be a result is not an error.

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

// DropResult is like NoResult for a response that is too large, which also counts as a dropped result.
func (t *taskContext) DropResult(reason string) {
	t.NoResult(reason)
	if m := t.run.task.Load(); len(m.Then) == 0 || passesResult(m) {
		t.run.generation.pool.reportDroppedResult(t.run, reason)
	}
}

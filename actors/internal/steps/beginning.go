package steps

import (
	"context"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// This file records that a task has begun to handle the failure of a step, so that a replay keeps that failure.

// recordBeginning writes a row before a step that directly follows a failure. That step may be a refund, which
// can take effect without recording a result.
func (s *Run) recordBeginning(name string) (step runningStep, err error) {
	s.mu.Lock()
	step.after = s.reportedFailure
	step.marked = step.after > s.handledUpTo && !durable.IsStoppedStep(name) && !s.hasBegun(name)
	s.mu.Unlock()
	if !step.marked {
		return step, nil
	}
	if _, err := s.put(durable.Marker(durable.KindBegan, name, step.after)); err != nil {
		return step, err
	}
	s.noticeCancellation()
	if s.job.Err() != nil {
		return step, context.Cause(s.job)
	}
	return step, nil
}

// hasBegun reports whether an earlier attempt of a step is recorded. The caller holds the mutex.
func (s *Run) hasBegun(step string) bool {
	retries, _ := s.attempts(durable.KindRetry, step)
	snoozes, _ := s.attempts(durable.KindSnooze, step)
	_, began := s.known[jobstore.StepKey{Kind: durable.KindBegan, Name: step}]
	return began || retries > 0 || snoozes > 0
}

// forgetBeginning deletes the row of recordBeginning for a step that was cancelled before its function started.
func (s *Run) forgetBeginning(name string) error {
	s.mu.Lock()
	marked := s.running[name].marked
	s.mu.Unlock()
	if !marked {
		return nil
	}
	rows := []durable.Row{{Kind: durable.KindBegan, Name: name}}
	return untilAnswered(s.job, func() error { return s.store.DeleteRows(s.job, s.claim, rows) })
}

package actors

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// This file has the retries and the failures of a durable task's steps.

// attempts returns how many rows of a kind a step has for its retries, and whether the last one is open.
// The caller holds the mutex.
func (s *steps) attempts(kind, step string) (n int, open bool) {
	for {
		row, known := s.known[store.StepKey{Kind: store.StepKind(kind), Name: durable.Numbered(step, n+1)}]
		if !known {
			return n, open
		}
		n++
		open = row.Open
	}
}

// backoffOf returns the wait before the next attempt of a step, or nil. During a graceful shutdown each step has
// one, so that the next instance runs it. The caller holds the mutex.
func (s *steps) backoffOf(r stepRequest) *openWait {
	if !s.durable.Load() || durable.IsStoppedStep(r.Name) {
		return nil
	}
	if w := s.waits[durable.Operation(r.Op, r.Name)]; w != nil {
		return s.open(r, w.StepKey)
	}
	for _, kind := range []store.StepKind{durable.KindRetry, durable.KindSnooze} {
		if n, open := s.attempts(string(kind), r.Name); open {
			return s.open(r, backoffKey(kind, r.Name, n))
		}
	}
	if s.stopsForShutdown() { // the negative number keeps it from counting as a snooze
		return s.open(r, backoffKey(durable.KindSnooze, r.Name, -s.numberOf(r)))
	}
	return nil
}

// stopsForShutdown is false for a job that runs in order, because the next job of its key would overtake it.
func (s *steps) stopsForShutdown() bool {
	return s.pool.isDraining() && !s.pool.runsInOrder(s.task.run)
}

func backoffKey(kind store.StepKind, step string, n int) store.StepKey {
	return store.StepKey{Kind: kind, Name: durable.Numbered(step, n)}
}

// attemptFailed judges the error of a step's function as that of a job. It either makes the step wait for
// its retry, or records the failure and returns it.
func (s *steps) attemptFailed(r stepRequest) (json.RawMessage, error) {
	var a durable.Attempt
	var own *task.RetryPolicy
	err := json.Unmarshal(r.Value, &a)
	if err == nil && a.Retry != nil {
		err = json.Unmarshal(a.Retry, &own)
	}
	if err == nil && own != nil {
		err = checkRetryPolicy(own)
	}
	if err != nil {
		return nil, misuse("its retry policy is invalid: " + err.Error())
	}
	v, rows, err := s.judgeAttempt(r, &a, new(s.pool.policyFor(s.task.run).with(own)))
	if err != nil {
		return nil, err
	}
	failure, err := s.put(rows...)
	attrs := s.pool.logAttrs(s.task.run, "step", r.Name, "attempt", v.attempt, "err", v.err)
	if v.action == retryIt {
		s.pool.log.Warn("a step has failed, and is tried again", append(attrs, "after", v.after)...)
		return nil, cmp.Or(err, task.ErrSuspended)
	}
	s.pool.log.Warn("a step has failed for good", attrs...)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reportedFailure = max(s.reportedFailure, rows[len(rows)-1].Number)
	return failure, err
}

func errorOfAttempt(a *durable.Attempt, r stepRequest) error {
	err := &process.TaskError{Kind: cmp.Or(a.Kind, "error"), Message: r.Message, Bases: a.Bases}
	switch {
	case a.Permanent:
		return task.Discard(err)
	case a.Snooze:
		return task.Retry(err, r.Timeout)
	}
	return err
}

// judgeAttempt returns the verdict on a failed attempt of a step, and the rows to record.
func (s *steps) judgeAttempt(r stepRequest, a *durable.Attempt, policy *Retry) (v verdict, rows []durable.Row, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if rows, err = s.finish(r.Name, cmp.Or(a.Kind, "error")); err != nil {
		return v, nil, err
	}
	retries, _ := s.attempts(durable.KindRetry, r.Name)
	snoozes, _ := s.attempts(durable.KindSnooze, r.Name)
	v = judge(policy, history{attempt: retries + 1, snoozes: snoozes}, errorOfAttempt(a, r), nil, rand.Float64())
	if v.action != retryIt {
		s.reasons[v.kind] = v.reason
		s.lastFailure = s.numberOf(r)
		failure := durable.Failure{Kind: v.kind, Message: clip.Text(r.Message, maxErrorHeader), Class: clip.Text(a.Class, 256), Reason: v.reason, Replays: s.replay().Count}
		return v, append(rows, durable.Row{Kind: durable.KindFailure, Name: r.Name, Number: s.lastFailure, Value: appendJSON(nil, failure)}), nil
	}
	k := backoffKey(durable.KindRetry, r.Name, retries+1)
	if v.uncounted {
		k = backoffKey(durable.KindSnooze, r.Name, snoozes+1)
	}
	if err := s.use(k); err != nil {
		return v, nil, err
	}
	w := s.open(stepRequest{task.StepRequest{Op: task.StepBegin, Name: r.Name, Timeout: v.after}, r.sequence}, k)
	w.retry = &v
	w.polled = s.ordered
	backoff := durable.Backoff{Delay: v.after, Earlier: retries + snoozes, MaxAttempts: policy.MaxAttempts, UnsentJobs: s.hasUnsentJobs()}
	w.keepsRun = backoff.KeepsRun(policy.Hold) && !s.isLate(w.due())
	w.suspends = w.suspends || backoff.UnsentJobs
	return v, rows, nil
}

// idle returns the milliseconds until the next retry in this run, or nothing if the job should be suspended.
func (s *steps) idle() json.RawMessage {
	s.mu.Lock()
	defer s.mu.Unlock()
	var left []time.Duration
	for _, w := range s.waits {
		if w.keepsRun && !w.withdrawn {
			left = append(left, time.Until(w.due()))
		}
	}
	if len(left) == 0 || s.stopsForShutdown() {
		return nil
	}
	return appendJSON(nil, max(slices.Min(left), 0).Milliseconds()+1)
}

// history returns the counts by which a failed run is judged. A durable job that has recorded a step has all
// its attempts again.
func (x *run) history() history {
	if s := x.context.steps.Load(); s != nil && s.durable.Load() && s.progressed.Load() {
		return history{attempt: 1}
	}
	return historyOf(x.message)
}

// explainFailure gives a dead letter the reason of the step's failure that its task has not caught.
func (s *steps) explainFailure(v *verdict) {
	if s == nil || v.reason != reasonDiscarded {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	v.deadLetter(cmp.Or(s.reasons[v.kind], v.reason))
	if s.reasons[v.kind] != "" {
		return
	}
	for _, row := range s.history {
		if f, earlier := s.replay().Follows(row); earlier && f.Kind == v.kind {
			v.err = fmt.Errorf("%w (the step %q has not run again, because other steps may have handled its recorded error; "+
				"to run it anyway, use `dlq replay --retry-steps`)", v.err, row.Name)
			return
		}
	}
}

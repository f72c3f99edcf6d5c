package actors

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

// This file reads what the earlier runs of a job have recorded, and decides which rules the job has.

var (
	// errNotDurable is a snooze, because another worker may have the right code during a deployment.
	errNotDurable = task.Retry(errors.New("the job began in a durable task, and this worker's task is not durable: make it durable again"), 0)
	errUndone     = misuse("the job cannot continue, because its failure hook has read the results of its steps and may have undone them: " +
		"to start from the beginning, send it with a new id")
	errOutcomePending = task.Retry(errors.New("the outcome of the job before this one is not recorded yet"), 0)
)

// outcomeWait is how long a task waits for the outcome of the job that has sent it, before it is deferred.
// That outcome is written just after the sending.
const outcomeWait = 2 * time.Second

// untilAnswered calls f until the store has answered, so the task waits during an outage.
// While f returns errOutcomePending, it is repeated only for outcomeWait.
func (t *taskContext) untilAnswered(f func() error) error {
	began := time.Now()
	for pause := 5 * time.Millisecond; ; pause = min(2*pause, storeCheckEvery) {
		err := f()
		pendingTooLong := errors.Is(err, errOutcomePending) && time.Since(began) > outcomeWait
		if err == nil || errors.Is(err, store.ErrNoStepTables) || pendingTooLong {
			return err
		}
		select {
		case <-time.After(pause):
		case <-t.Done():
			return errors.Join(context.Cause(t), err)
		}
	}
}

// loadKnown reads the job's rows. declared says that the task is durable.
func (s *steps) loadKnown(declared, ordered bool) error {
	s.ordered = ordered
	s.halfTime = s.halfOfTimeLimit()
	var rows, earlier []durable.Row
	err := s.task.untilAnswered(func() (err error) {
		if ids := s.earlierInChain(); declared && len(ids) > 0 {
			var ready bool
			if earlier, ready, err = s.pool.records.steps.AdoptSignals(s.task, s.claim, ids); err != nil || !ready {
				return cmp.Or(err, errOutcomePending)
			}
		}
		rows, s.now, err = s.pool.records.steps.LoadForRun(s.task, s.claim, ordered)
		return err
	})
	s.loaded = time.Now()
	began := slices.ContainsFunc(rows, func(r durable.Row) bool { return r.Kind == durable.KindRound })
	beginsNow := !began && declared && !slices.ContainsFunc(rows, isRecordedByRun)
	switch {
	case err != nil:
		return err
	case began && !declared:
		return errNotDurable
	case began, beginsNow:
		s.durable.Store(true)
		rows, err = s.loadDurable(rows, earlier)
	case !declared:
		s.recommendDurable()
	}
	s.index(rows)
	if err == nil && s.durable.Load() && !began {
		_, err = s.put(durable.Row{Kind: durable.KindRound, Name: "0", Value: json.RawMessage("{}")})
	}
	return err
}

// halfOfTimeLimit returns when half of the run's time has passed, or zero if it has no limit.
func (s *steps) halfOfTimeLimit() time.Time {
	x := s.task.run
	limit := time.Duration(x.alive.Load()) * aliveUnit // a worker process has set this to the task's own limit
	if o := s.pool.processOptions.Load(); o != nil {
		limit = cmp.Or(limit, o.Timeout.Soft, o.Timeout.Hard)
	}
	if deadline := x.task.Load().Deadline; limit == 0 && !deadline.IsZero() {
		limit = time.Until(deadline)
	}
	if limit == 0 {
		return time.Time{}
	}
	return time.Now().Add(limit / 2)
}

// isRecordedByRun is false for the rows that senders of signals, failure hooks and replays write.
func isRecordedByRun(r durable.Row) bool {
	if r.Kind == string(store.StepSignal) {
		return r.Waited
	}
	return r.Kind != durable.KindInbox && r.Kind != durable.KindHook && r.Kind != durable.KindRetrySteps
}

func isSignalRow(r durable.Row) bool {
	return r.Kind == durable.KindInbox || r.Kind == string(store.StepSignal)
}

func (s *steps) index(rows []durable.Row) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.known = make(map[store.StepKey]durable.Row, len(rows))
	for _, r := range rows {
		s.known[keyOfRow(r)] = r
		if r.Kind == string(store.StepFunction) {
			s.bytes += len(r.Value)
		}
		if r.Kind == durable.KindFailure {
			s.lastFailure = max(s.lastFailure, r.Number)
		}
		if isSignalRow(r) {
			continue
		}
		s.numbered = max(s.numbered, r.Number)
		if !r.IsBookkeeping() {
			s.count++
		}
	}
	s.base = s.numbered
	s.reportedFailure = s.lastFailure
	if s.lastFailure > 0 {
		s.handledUpTo = durable.HandledUpTo(rows)
	}
}

func (s *steps) recommendDurable() {
	name := s.task.run.task.Load().Name
	if _, told := s.pool.records.notDurable.LoadOrStore(name, nil); !told {
		s.pool.log.Info("a task uses steps and is not durable: with durable=True, a failed step is retried by itself and signals form a queue; see docs/steps.md", "task", name)
	}
}

// earlierInChain returns the ids of the jobs before this one in its chain.
func (s *steps) earlierInChain() []string {
	x := s.task.run
	chain := x.chainID()
	n, err := strconv.Atoi(strings.TrimPrefix(x.givenID(), chain+"."))
	if err != nil || chain == x.givenID() || n > task.MaxSteps {
		return nil
	}
	ids := []string{chain}
	for i := 2; i < n; i++ {
		ids = append(ids, task.StepID(chain, i))
	}
	return ids
}

// loadDurable deletes the rows of a durable job that no longer count, and returns the others.
func (s *steps) loadDurable(rows, earlier []durable.Row) ([]durable.Row, error) {
	revision := s.task.run.task.Load().Headers[durable.HeaderRevision]
	if slices.ContainsFunc(rows, func(r durable.Row) bool { return r.Kind == durable.KindHook && r.Name == revision }) {
		return nil, errUndone
	}
	var gone []durable.Row
	remove := func(obsolete func(durable.Row) bool) {
		rows = slices.DeleteFunc(rows, func(r durable.Row) bool {
			if obsolete(r) {
				gone = append(gone, r)
			}
			return obsolete(r)
		})
	}
	if restarted := s.readRound(rows); restarted {
		remove(func(r durable.Row) bool {
			if r.Number == durable.Copy {
				return true
			}
			marksCurrentRound := r.Kind == durable.KindRound && r.Name == strconv.Itoa(s.round)
			return !isSignalRow(r) && !marksCurrentRound && r.Kind != durable.KindRetrySteps
		})
	}
	if forgets, added := s.replay().Forgets(rows); forgets != nil {
		if _, err := s.put(added...); err != nil {
			return nil, err
		}
		remove(forgets)
	}
	s.order = durable.Order(rows, !s.ordered)
	s.gathered = map[string]durable.Row{}
	s.after = map[string]string{}
	inbox, taken := durable.NewInbox(rows, earlier, s.now)
	s.inbox = inbox
	s.taken = map[string]durable.Row{}
	s.repeated = map[string]bool{}
	s.reasons = map[string]string{}
	s.history = slices.Concat(earlier, rows)
	var unread []durable.Row
	for _, signal := range inbox.Unread() {
		unread = append(unread, signal.Row)
	}
	return rows, s.task.untilAnswered(func() error {
		records := s.pool.records.steps
		return errors.Join(records.DeleteRows(s.task, s.claim, append(gone, taken...)), records.MarkSignals(s.task, s.claim, unread, false))
	})
}

// readRound finds the job's latest round. restarted is true while the rows of the one before still exist.
func (s *steps) readRound(rows []durable.Row) (restarted bool) {
	rounds := 0
	for _, r := range rows {
		if r.Kind != durable.KindRound {
			continue
		}
		rounds++
		var round durable.Round
		if n, err := strconv.Atoi(r.Name); err == nil && n >= s.round && json.Unmarshal(r.Value, &round) == nil {
			s.round = n
			s.arguments = round.Arguments
			if round.Replaces != s.hashOfArguments() { // an operator has edited the dead letter
				s.arguments = nil
			}
		}
	}
	return rounds > 1
}

// hashOfArguments identifies the arguments in the job's message, whatever its task is called.
func (s *steps) hashOfArguments() string {
	return durable.Hash(string(job.AppendArguments(nil, []byte(job.ArgumentsText(s.task.run.task.Load())))), 8)
}

func (s *steps) replay() durable.Replay {
	message := s.task.run.message
	replay := durable.Replay{Count: count(message.Headers[job.HeaderReplays], 0), SentAgain: s.pool.records.steps.SentAgain(s.claim)}
	if replay.Count > 0 && count(message.Headers[job.HeaderRetrySteps], 0) == replay.Count {
		// The count alone is not unique, because it starts again when the job is sent again.
		replay.RetryStepsID = fmt.Sprintf("%d/%d", replay.Count, headerTime(message, job.HeaderReplayedAt).UnixMilli())
	}
	return replay
}

// The limits on the values that a run gets together. For a large value, the time of a request matters little.
const (
	maxStartValue = 16 << 10
	maxStartBytes = 4 << 20
)

// start returns what a durable task needs before it is called.
func (s *steps) start() (json.RawMessage, error) {
	if !s.durable.Load() {
		return json.Marshal(durable.Start{})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	start := durable.Start{Durable: true, Round: s.round, Arguments: s.arguments, Order: s.order, Failures: map[string]json.RawMessage{}, Checksums: map[string]int64{}}
	// encoding/json would sort and validate the values, which takes longer than reading them from the database.
	values := []byte{'{'}
	for k, r := range s.known {
		if r.Checksum != 0 {
			start.Checksums[r.Name] = r.Checksum
		}
		tooLarge := len(r.Value) > maxStartValue || len(values) > maxStartBytes
		switch {
		case r.Kind == durable.KindSent:
			start.Children = true
		case r.Kind == durable.KindFailure:
			start.Failures[k.Name] = r.Value
		case r.Open && r.Kind == durable.KindWait:
			start.Open = append(start.Open, durable.Operation(r.Kind, r.Name))
		case r.Open:
		case !durable.IsStoppedStep(k.Name) && tooLarge:
			if !s.ordered && k.Kind == store.StepFunction {
				start.Order = append(start.Order, durable.Operation(k.Kind, k.Name))
			}
		case k.Kind == store.StepFunction, k.Kind == store.StepSleep, r.Kind == durable.KindWait:
			values = append(appendJSON(values, r.Kind+":"+r.Name), ':')
			values = append(values, r.Value...)
			if r.Value == nil {
				values = append(values, "null"...)
			}
			values = append(values, ',')
		}
	}
	rest, err := json.Marshal(start)
	if err != nil {
		return nil, misuse("the recorded steps are damaged: " + err.Error())
	}
	return fmt.Appendf(nil, `{"values":%s},%s`, bytes.TrimSuffix(values, []byte(",")), rest[1:]), nil
}

// resultsOfFailedJob returns the results of the job for which this task is the failure hook.
func (t *taskContext) resultsOfFailedJob() (json.RawMessage, error) {
	m := t.run.task.Load()
	p := t.run.generation.pool
	failed := task.FailureOf(m).JobID
	if !strings.HasSuffix(m.Name, task.FailureHookSuffix) {
		return nil, task.StepError(errors.New("only a failure hook can read the results of a job's steps"))
	}
	results := map[string]json.RawMessage{}
	err := t.untilAnswered(func() (err error) {
		ended := true
		if p.Store {
			results, ended, err = p.records.steps.Results(t, failed, p.Queue.Name, m.Headers[durable.HeaderFailedRevision], m.ID)
		}
		if err == nil && !ended {
			return errOutcomePending
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(results, func(name string, _ json.RawMessage) bool { return durable.IsStoppedStep(name) })
	return json.Marshal(results)
}

package actors

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// This file has the requests that only a durable task makes: retries and failures of steps, queues of
// signals, and restarts. It also sends each of its child jobs once.

// durableRun is the part of steps for a durable task. The mutex of steps guards the fields that change.
type durableRun struct {
	round     int
	arguments *durable.Arguments // nil unless a restart has replaced those of the message
	history   []durable.Row      // as loaded, after those of the earlier jobs of its chain

	inbox      *durable.Inbox
	taken      map[string]durable.Row // by the name of a wait, the signal that it has taken in this run
	repeated   map[string]bool        // the rows of the child jobs that an earlier run has sent too
	retry      *verdict               // on the last attempt of a step that is tried again
	reasons    map[string]string      // by the kind of a step's final failure in this run, its dead-letter reason
	next       json.RawMessage        // the durable.Round that a restart begins
	suspending bool
	progressed atomic.Bool // the run has recorded a step
}

func (s *steps) runDurable(r task.StepRequest) (json.RawMessage, error) {
	if !s.durable.Load() {
		return nil, misuse("that needs a job that has been durable since its first step")
	}
	switch string(r.Op) {
	case durable.OpFailed:
		return s.attemptFailed(r)
	case durable.OpWait:
		return s.takeSignal(r)
	case durable.OpReject:
		return nil, s.rejectSignal(r.Name)
	case durable.OpRestart:
		return nil, s.restart(r.Value)
	case durable.OpSuspend:
		s.mu.Lock()
		defer s.mu.Unlock()
		s.suspending = true
		return nil, nil
	}
	return nil, misuse("this release of magne-actors does not know that kind of step: upgrade it")
}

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

// awaitsRetry makes the run wait if the backoff of a step is not over, although another branch has woken
// the job. The caller holds the mutex.
func (s *steps) awaitsRetry(step string) bool {
	for _, kind := range []string{durable.KindRetry, durable.KindSnooze} {
		if n, open := s.attempts(kind, step); open {
			_, _, _ = s.await(store.StepKey{Kind: store.StepKind(kind), Name: durable.Numbered(step, n)}, 0, 0) // the row exists, and has its time
			return true
		}
	}
	return false
}

// attemptFailed judges the error of a step's function as that of a job. It either makes the step wait for
// its retry, or records the failure and returns it.
func (s *steps) attemptFailed(r task.StepRequest) (json.RawMessage, error) {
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
	number, err := s.finish(r.Name, cmp.Or(a.Kind, "error"), 0)
	if err != nil {
		return nil, err
	}
	v, err := s.judgeAttempt(r.Name, number, new(s.pool.policyFor(s.task.run).with(own)), errorOfAttempt(&a, r))
	attrs := s.pool.logAttrs(s.task.run, "step", r.Name, "attempt", v.attempt, "err", v.err)
	if v.action == retryIt {
		s.pool.log.Warn("a step has failed, and is tried again", append(attrs, "after", v.after)...)
		return nil, cmp.Or(err, task.ErrSuspended)
	}
	s.pool.log.Warn("a step has failed for good", attrs...)
	failure := durable.Failure{Kind: v.kind, Message: clip.Text(r.Message, maxErrorHeader), Class: clip.Text(a.Class, 256), Reason: v.reason, Replays: s.replays()}
	return s.put(store.StepKey{Kind: durable.KindFailure, Name: r.Name}, number, appendJSON(nil, failure))
}

func errorOfAttempt(a *durable.Attempt, r task.StepRequest) error {
	err := &process.TaskError{Kind: cmp.Or(a.Kind, "error"), Message: r.Message, Bases: a.Bases}
	switch {
	case a.Permanent:
		return task.Discard(err)
	case a.Snooze:
		return task.Retry(err, r.Timeout)
	}
	return err
}

// judgeAttempt returns the verdict on a failed attempt of a step, and adds the wait for its retry.
func (s *steps) judgeAttempt(step string, number int, policy *Retry, failure error) (v verdict, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	retries, _ := s.attempts(durable.KindRetry, step)
	snoozes, _ := s.attempts(durable.KindSnooze, step)
	v = judge(policy, history{attempt: retries + 1, snoozes: snoozes}, failure, nil, rand.Float64())
	if v.action != retryIt {
		s.reasons[v.kind] = v.reason
		return v, nil
	}
	k := store.StepKey{Kind: durable.KindRetry, Name: durable.Numbered(step, retries+1)}
	if v.uncounted {
		k = store.StepKey{Kind: durable.KindSnooze, Name: durable.Numbered(step, snoozes+1)}
	}
	s.retry = &v
	_, _, err = s.await(k, number, v.after)
	return v, err
}

// takeSignal gives a wait the oldest signal that has one of its names, and records that or its timeout.
func (s *steps) takeSignal(r task.StepRequest) (json.RawMessage, error) {
	var names []string
	if err := json.Unmarshal(r.Value, &names); err != nil || len(names) == 0 {
		return nil, misuse("it needs the name of a signal")
	}
	k := store.StepKey{Kind: durable.KindWait, Name: r.Name}
	row, isNew, err := s.decideWait(k, names, r.Timeout)
	if err != nil || !isNew {
		return row.Value, err
	}
	return s.put(k, row.Number, row.Value)
}

// decideWait returns the row of a wait that is over. isNew is true if it is not recorded yet.
func (s *steps) decideWait(k store.StepKey, names []string, timeout time.Duration) (row durable.Row, isNew bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	row, known := s.known[k]
	if known && !row.Open {
		return row, false, s.use(k)
	}
	if !known { // the inbox has only what had arrived by s.now
		row = durable.Row{Number: s.nextNumber(), At: s.now + time.Since(s.loaded).Milliseconds(), Due: s.now + timeout.Milliseconds()}
	}
	signal, found := s.inbox.Take(names, row.At, row.Due)
	if !found && row.Due > s.now {
		_, _, err := s.await(k, row.Number, timeout)
		return row, false, cmp.Or(err, task.ErrSuspended)
	}
	if found {
		s.taken[k.Name] = signal.Row
	}
	row.Value = appendJSON(nil, signal.Taken)
	return row, true, s.use(k)
}

// rejectSignal undoes a wait whose value does not fit its type. A replay then gets the same signal, or the
// one that has replaced it.
func (s *steps) rejectSignal(wait string) error {
	s.mu.Lock()
	signal, taken := s.taken[wait]
	s.mu.Unlock()
	if !taken {
		return nil
	}
	return s.task.untilAnswered(func() error {
		records := s.pool.records.steps
		return errors.Join(
			records.MarkSignals(s.task, s.claim, []durable.Row{signal}, true),
			records.DeleteRows(s.task, s.claim, []durable.Row{{Kind: durable.KindWait, Name: wait}}))
	})
}

// restart suspends the run without a delay. The suspension records the next round, whose first run deletes
// the steps of this one.
func (s *steps) restart(value json.RawMessage) error {
	round := durable.Round{Replaces: s.hashOfArguments()}
	if err := json.Unmarshal(value, &round.Arguments); err != nil || round.Arguments == nil {
		return misuse("it needs args and kwargs")
	}
	if len(value) > s.pool.MaxBody {
		return misuse(fmt.Sprintf("the arguments have %d bytes, and the pool's limit is %d (max_body)", len(value), s.pool.MaxBody))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return task.ErrNotRunning
	}
	round.Taken = s.inbox.Remembered(s.history)
	s.next = appendJSON(nil, round)
	s.waits = []store.Wait{{StepKey: store.StepKey{Kind: store.StepSleep, Name: "restart#0"}, Number: s.nextNumber()}}
	s.members = nil
	s.suspending = true
	return nil
}

func sentKey(name, id string) store.StepKey {
	return store.StepKey{Kind: durable.KindSent, Name: durable.Pair(name, id)}
}

// wasSent reports whether an earlier run of a durable job has sent this child job. s may be nil.
func (s *steps) wasSent(j *task.Job) bool {
	if s == nil || !s.durable.Load() {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	k := sentKey(j.Name, j.ID)
	_, sent := s.known[k]
	if sent {
		s.repeated[k.Name] = true
	}
	return sent
}

// unsent returns the child jobs that no earlier run has sent. An SDK derives a child's id from its
// arguments. If those differ from run to run, the job is recognized by its task. s may be nil.
func (s *steps) unsent(jobs []childJob) []childJob {
	if s == nil || !s.durable.Load() || len(jobs) == 0 {
		return jobs
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	missing := map[string]int{}
	for k := range s.known {
		if k.Kind == durable.KindSent && !s.repeated[k.Name] {
			name, _ := durable.Unpair(k.Name)
			missing[name]++
		}
	}
	return slices.DeleteFunc(jobs, func(j childJob) bool {
		if missing[j.name] == 0 {
			return false
		}
		missing[j.name]--
		s.pool.log.Warn("a child job is not sent again, although its arguments differ from those in an earlier run: compute them in a step",
			s.pool.logAttrs(s.task.run, "job", j.name)...)
		return true
	})
}

// rowsOfSuspension returns what a durable run records when its child jobs have been published.
func (s *steps) rowsOfSuspension(children []childJob) (rows []durable.Row) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next != nil {
		return []durable.Row{{Kind: durable.KindRound, Name: strconv.Itoa(s.round + 1), Value: s.next}}
	}
	for _, j := range children {
		rows = append(rows, durable.Row{Kind: durable.KindSent, Name: sentKey(j.name, j.MessageID).Name, Number: s.nextNumber(), Value: json.RawMessage("true")})
	}
	return rows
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
}

package actors

import (
	"cmp"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/steps"
	"github.com/magne-actors/magne-actors/internal/job"
)

// This file counts the attempts of each task.

const (
	// maxCountedTasks limits the tasks of a pool that have their own counters, and so the series of the metrics.
	maxCountedTasks = 200
	// maxTrackedTasks limits the memory for all tasks of a pool, because senders choose their names.
	maxTrackedTasks = 1000
	// otherTasks is the name under which the tasks without their own counters are added up.
	otherTasks = "(other)"
)

// TaskStats counts the attempts of one task since its pool started.
type TaskStats struct {
	Name string

	Succeeded Attempts
	Failed    Attempts // ended with an error, a timeout or a crash
	Snoozed   Attempts // the task asked to run later
	Other     Attempts // cancelled, interrupted, suspended for a sleep or a wait, or ended with an expected error
}

// Attempts is a number of attempts and their total duration.
type Attempts struct {
	Count   int64
	Seconds float64
}

// FailingTask is a task of which several jobs have failed, with no success since.
type FailingTask struct {
	Name         string
	FailedInARow int64     // attempts
	First, Last  time.Time // when the first and the last of them ended
	LastError    string
	HasSucceeded bool  // if false, the failures may have begun before the pool started
	DeadLetters  int64 // the attempts after which the job became a dead letter
}

type attemptOutcome uint8

const (
	attemptOther attemptOutcome = iota
	attemptSucceeded
	attemptFailed
	attemptSnoozed
	attemptHealthy // a durable job has reached a wait without an error, or the application expects the error
)

// endedAttempt is what the statistics need to know about an attempt.
type endedAttempt struct {
	task    string // empty if the message could not be decoded
	outcome attemptOutcome
	ended   time.Time
	took    time.Duration

	// These are set only for a failure or a snooze.
	job   uint32 // a hash of the job's id
	hasID bool

	// The rest is set only for a failure.
	eventTask    string // the task of an event that has not started; it selects the counters, but the task is not failing
	err          string
	retryAfter   time.Duration
	isRepeat     bool // the job has failed before
	isDeadLetter bool
	progressed   bool // a durable job has recorded a step, and waits for the retry of another
}

func (a *endedAttempt) began() time.Time { return a.ended.Add(-a.took) }

// identify sets the fields that tell the job of x from other jobs.
func (a *endedAttempt) identify(x *run) {
	id := x.givenID()
	a.hasID = id != ""
	a.job = crc32.ChecksumIEEE([]byte(id))
}

// snooze marks a as a snooze of the job of x.
func (a *endedAttempt) snooze(x *run) {
	a.outcome = attemptSnoozed
	a.identify(x)
}

// fail marks a as a failure of the job of x.
func (a *endedAttempt) fail(x *run, err error) {
	a.outcome = attemptFailed
	a.err = errorText(err)
	a.isDeadLetter = x.disposition.action == deadLetterIt
	if a.task != "" {
		a.identify(x)
		a.isRepeat = x.hasFailedBefore()
	}
}

// retryStep marks a as a run that has recorded a step, and has then been suspended for the backoff of another.
func (a *endedAttempt) retryStep(x *run, retry *steps.Judgement) {
	if retry.Snooze {
		a.snooze(x)
		return
	}
	a.fail(x, retry.Err)
	a.retryAfter = retry.After
	a.progressed = true
}

// hasFailedBefore reports whether an earlier attempt of the job has failed, on any instance.
func (x *run) hasFailedBefore() bool {
	if s := x.context.steps.Load(); s != nil && s.FailedAgain() { // a suspension has reset the headers
		return true
	}
	headers := x.message.Headers
	hasCrashed := headers[job.HeaderLost] != nil || headers[job.HeaderLostAmong] != nil // that may use no attempt
	if attemptOf(x.message) > 1 || hasCrashed || headers[job.HeaderReplays] != nil {
		return true
	}
	switch x.generation.pool.Codec.Name() { // these frameworks count their own retries
	case "celery":
		return describeCelery(x.message).Attempt > 1
	case "dramatiq":
		return describeDramatiq(x.message).Attempt > 1
	}
	return false
}

func (s *TaskStats) add(a *endedAttempt) {
	sum := &s.Other
	switch a.outcome {
	case attemptSucceeded:
		sum = &s.Succeeded
	case attemptFailed:
		sum = &s.Failed
	case attemptSnoozed:
		sum = &s.Snoozed
	case attemptOther, attemptHealthy:
	}
	sum.Count++
	sum.Seconds += max(a.took, 0).Seconds()
}

// taskHistories holds the history of each task of a pool. Any goroutine may use it.
type taskHistories struct {
	// Mutex: it is held only to update or copy the figures, which does not block.
	mu         sync.Mutex
	byName     map[string]*taskHistory
	counted    []*TaskStats
	others     TaskStats
	lastFailed *taskHistory
}

// note records an attempt. Only a task for which isDeclared is true can get its own counters.
func (t *taskHistories) note(a *endedAttempt, isDeclared func(name string) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	name := cmp.Or(a.task, a.eventTask)
	h := t.historyOf(name)
	if h.counters == nil && len(t.counted) < maxCountedTasks && name != otherTasks && isDeclared(name) {
		h.counters = &TaskStats{Name: strings.Clone(name)}
		t.counted = append(t.counted, h.counters)
	}
	cmp.Or(h.counters, &t.others).add(a)
	if name != a.task {
		h = t.historyOf(a.task)
	}
	switch a.outcome {
	case attemptSucceeded, attemptHealthy: // a healthy durable job may take days to finish
		h.addSuccess(a)
	case attemptFailed:
		h.addFailure(a)
		t.lastFailed = h
	case attemptSnoozed:
		h.addSnooze(a)
	case attemptOther:
	}
}

func (t *taskHistories) historyOf(name string) *taskHistory {
	if h := t.byName[name]; h != nil {
		return h
	}
	if t.byName == nil {
		t.byName = map[string]*taskHistory{}
	}
	if len(t.byName) >= maxTrackedTasks {
		maps.DeleteFunc(t.byName, func(_ string, h *taskHistory) bool { return h.counters == nil })
	}
	h := new(taskHistory)
	t.byName[strings.Clone(name)] = h // the name may share its memory with a large message
	return h
}

// fill copies the statistics to s.
func (t *taskHistories) fill(s *PoolStats, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, counters := range t.counted {
		s.Tasks = append(s.Tasks, *counters)
	}
	if others := t.others; others != (TaskStats{}) {
		others.Name = otherTasks
		s.Tasks = append(s.Tasks, others)
	}
	for _, h := range t.byName {
		if h.failures.isFailing(now) {
			s.FailingTasks = append(s.FailingTasks, h.failures.FailingTask)
		}
	}
	slices.SortFunc(s.FailingTasks, func(a, b FailingTask) int {
		return cmp.Or(a.First.Compare(b.First), strings.Compare(a.Name, b.Name))
	})
	s.DroppedResults = t.droppedResults()
	if h := t.lastFailed; h != nil && h.failures != nil {
		s.Outcomes.TaskFailingSince = h.failures.First
	}
}

// withUnusedTasks adds zero counters for the declared tasks that have not run, because Prometheus sees no increase
// in a new series. It adds none if they could not all keep their counters.
func withUnusedTasks(counted []TaskStats, declared []string) []TaskStats {
	names := map[string]bool{}
	for _, name := range declared {
		names[name] = true
	}
	for _, t := range counted {
		names[t.Name] = false
	}
	delete(names, "")
	delete(names, otherTasks)
	if len(names) > maxCountedTasks {
		return counted
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if names[name] {
			counted = append(counted, TaskStats{Name: name})
		}
	}
	return counted
}

// declaredTasks returns the names for which declares is true. It may repeat them, and include "".
func (p *pool) declaredTasks() []string {
	names := []string{p.Events.Task}
	names = slices.AppendSeq(names, maps.Keys(p.Retry.Tasks))
	names = slices.AppendSeq(names, maps.Keys(p.Unique))
	if p.Mux != nil {
		return append(names, p.Mux.Names()...)
	}
	if program := p.processes.program.Load(); program != nil {
		return append(names, program.tasks...)
	}
	return names
}

// declares reports whether the pool's workers or its configuration name a task.
func (p *pool) declares(name string) bool {
	_, hasRetry := p.Retry.Tasks[name]
	_, isUnique := p.Unique[name]
	return name != "" && (hasRetry || isUnique || name == p.Events.Task || p.defines(name))
}

package actors

import (
	"cmp"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/job"
)

// This file counts the attempts of each task, and finds the tasks that keep failing.

const (
	// maxCountedTasks limits the tasks of a pool that have their own counters, and so the series of the metrics.
	maxCountedTasks = 200
	// maxTrackedTasks limits the memory for all tasks of a pool, because senders choose their names.
	maxTrackedTasks = 1000
	// otherTasks is the name under which the tasks without their own counters are added up.
	otherTasks = "(other)"

	// maxFailedJobs in a row make any task count as failing; see durable.FailuresNeeded.
	maxFailedJobs = 50
	// failingGrace gives retries and running jobs the time to succeed.
	failingGrace = 30 * time.Second
	// failingLasts is how long a task stays failing after its last failure, or after its last retry was due.
	failingLasts = 10 * time.Minute
)

// TaskStats counts the attempts of one task since its pool started.
type TaskStats struct {
	Name string

	Succeeded Attempts
	Failed    Attempts // ended with an error, a timeout or a crash
	Snoozed   Attempts // the task asked to run later
	Other     Attempts // cancelled, interrupted, suspended by a durable step, or ended with an expected error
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
	HasSucceeded bool // if false, the failures may have begun before the pool started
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

	// The rest is set only for a failure.
	eventTask  string // the task of an event that has not started; it selects the counters, but the task is not failing
	err        string
	retryAfter time.Duration
	job        uint32 // a hash of the job's id
	hasID      bool
	isRepeat   bool // the job has failed before
}

// identify sets the fields that tell the job of x from other jobs.
func (a *endedAttempt) identify(x *run) {
	id := x.givenID()
	a.hasID = id != ""
	a.job = crc32.ChecksumIEEE([]byte(id))
	a.isRepeat = x.hasFailedBefore()
}

// hasFailedBefore reports whether an earlier attempt of the job has failed, on any instance.
func (x *run) hasFailedBefore() bool {
	if s := x.disposition.suspension; s != nil {
		return s.stepAttempt > 2 // the first failure of a step is not counted if its run has recorded another step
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

// taskHistory is what a pool remembers about one task.
type taskHistory struct {
	counters   *TaskStats    // nil if the task is counted under otherTasks
	failures   *taskFailures // nil if no attempt has failed since the last success
	successes  int64
	recoveries int64 // successes that followed the failure of a new job
}

// taskFailures describes the failed attempts of a task since its last success.
type taskFailures struct {
	FailingTask
	jobs        []uint32  // the different jobs, until there are enough
	from, until time.Time // when the task counts as failing; from is zero while there are too few jobs
}

func (h *taskHistory) addSuccess() {
	h.successes++
	if h.failures != nil && len(h.failures.jobs) > 0 {
		h.recoveries++
	}
	h.failures = nil
}

func (h *taskHistory) addFailure(a *endedAttempt) {
	if h.failures == nil {
		h.failures = &taskFailures{FailingTask: FailingTask{Name: strings.Clone(a.task), First: a.ended, HasSucceeded: h.successes > 0}}
	}
	f := h.failures
	f.FailedInARow++
	f.Last = a.ended
	f.LastError = a.err
	f.until = later(f.until, a.ended.Add(a.retryAfter).Add(failingLasts))
	if a.task == "" || !f.from.IsZero() || !f.isNewJob(a) {
		return
	}
	f.jobs = append(f.jobs, a.job)
	if len(f.jobs) >= durable.FailuresNeeded(h.successes, h.recoveries, maxFailedJobs) {
		f.from = a.ended.Add(failingGrace)
	}
}

// isNewJob reports whether a failed attempt adds a job to f.
func (f *taskFailures) isNewJob(a *endedAttempt) bool {
	switch {
	case a.isRepeat: // the few bad jobs of a batch are still retried when the others are done
		return false
	case !a.hasID: // different events can have the same body
		return true
	}
	return !slices.Contains(f.jobs, a.job)
}

// taskHistories holds the history of each task of a pool. The router writes it, and any goroutine may read it.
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
		h.addSuccess()
	case attemptFailed:
		h.addFailure(a)
		t.lastFailed = h
	case attemptOther, attemptSnoozed:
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
		if f := h.failures; f != nil && !f.from.IsZero() && !now.Before(f.from) && now.Before(f.until) {
			s.FailingTasks = append(s.FailingTasks, f.FailingTask)
		}
	}
	slices.SortFunc(s.FailingTasks, func(a, b FailingTask) int {
		return cmp.Or(a.First.Compare(b.First), strings.Compare(a.Name, b.Name))
	})
	if h := t.lastFailed; h != nil && h.failures != nil {
		s.Outcomes.TaskFailingSince = h.failures.First
	}
}

// declares reports whether the pool's workers or its configuration name a task.
func (p *pool) declares(name string) bool {
	_, hasRetry := p.Retry.Tasks[name]
	_, isUnique := p.Unique[name]
	return name != "" && (hasRetry || isUnique || name == p.Events.Task || p.defines(name))
}

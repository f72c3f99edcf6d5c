package actors

import (
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// This file decides whether a task keeps failing.

const (
	// maxFailedJobs in a row make any task count as failing; see jobrecord.FailuresNeeded.
	maxFailedJobs = 50
	// failingGrace gives retries and running jobs the time to succeed.
	failingGrace = 30 * time.Second
	// failingLasts is how long a task stays failing after its last failure, or after its last retry was due.
	failingLasts = 10 * time.Minute
)

// taskHistory is what a pool remembers about one task.
type taskHistory struct {
	counters    *TaskStats    // nil if the task is counted under otherTasks
	failures    *taskFailures // nil if no attempt has failed since the last success
	successes   int64
	recoveries  int64     // successes that followed the failure of a new job
	lastSuccess time.Time // the latest start of a successful attempt
	losses      taskLosses

	missingLimitLogged time.Time // see noteMissingLimit
}

// taskFailures describes the failed attempts of a task since its last success.
type taskFailures struct {
	FailingTask
	jobs        []failedJob // up to maxFailedJobs
	from, until time.Time   // when the task counts as failing; from is zero while too few jobs are failing
}

// failedJob is a job that has had its first failure since the task's last success.
type failedJob struct {
	id           uint32
	isEarly      bool // a successful attempt began after its first one
	hasRecovered bool // its latest attempt has snoozed, or has got past the step that had failed
}

func (h *taskHistory) addSuccess(a *endedAttempt) {
	h.successes++
	h.lastSuccess = later(h.lastSuccess, a.began())
	if h.failures != nil && len(h.failures.jobs) > 0 {
		h.recoveries++
	}
	h.failures = nil
}

func (h *taskHistory) addSnooze(a *endedAttempt) {
	if j := h.failures.jobOf(a); j != nil {
		j.hasRecovered = true
		h.judge(a.ended)
	}
}

func (h *taskHistory) addFailure(a *endedAttempt) {
	if h.failures == nil {
		h.failures = &taskFailures{FailingTask: FailingTask{Name: strings.Clone(a.task), First: a.ended, HasSucceeded: h.successes > 0}}
	}
	f := h.failures
	f.count(a)
	switch j := f.jobOf(a); {
	case j != nil:
		j.hasRecovered = a.progressed
	case a.task == "", a.isRepeat: // the few bad jobs of a batch are still retried when the others are done
		return
	default:
		f.addJob(failedJob{id: a.job, isEarly: !a.began().After(h.lastSuccess)})
	}
	h.judge(a.ended)
}

// judge updates the time from which the task counts as failing.
func (h *taskHistory) judge(now time.Time) {
	f := h.failures
	switch {
	case f.failingJobs(h.successes) < jobrecord.FailuresNeeded(h.successes, h.recoveries, maxFailedJobs):
		f.from = time.Time{}
	case f.from.IsZero():
		f.from = now.Add(failingGrace)
	}
}

// failingJobs leaves out the early jobs, because the few jobs of a batch that time out end after the others. They
// count only if more jobs are failing than have ever succeeded.
func (f *taskFailures) failingJobs(successes int64) int {
	var all, early int
	for _, j := range f.jobs {
		if j.hasRecovered {
			continue
		}
		all++
		if j.isEarly {
			early++
		}
	}
	if int64(all) > successes {
		return all
	}
	return all - early
}

func (f *taskFailures) count(a *endedAttempt) {
	f.FailedInARow++
	f.Last = a.ended
	f.LastError = a.err
	f.until = later(f.until, a.ended.Add(a.retryAfter).Add(failingLasts))
	if a.isDeadLetter {
		f.DeadLetters++
	}
}

// jobOf returns the job of an attempt, or nil if that has not been added. f may be nil.
func (f *taskFailures) jobOf(a *endedAttempt) *failedJob {
	if f == nil || !a.hasID { // different events can have the same body
		return nil
	}
	if i := slices.IndexFunc(f.jobs, func(j failedJob) bool { return j.id == a.job }); i >= 0 {
		return &f.jobs[i]
	}
	return nil
}

// addJob replaces a job that may not count if the list is full.
func (f *taskFailures) addJob(job failedJob) {
	if len(f.jobs) < maxFailedJobs {
		f.jobs = append(f.jobs, job)
	} else if i := slices.IndexFunc(f.jobs, func(j failedJob) bool { return j.hasRecovered || j.isEarly }); i >= 0 {
		f.jobs[i] = job
	}
}

// isFailing reports whether the task keeps failing. f may be nil.
func (f *taskFailures) isFailing(now time.Time) bool {
	return f != nil && !f.from.IsZero() && !now.Before(f.from) && now.Before(f.until)
}

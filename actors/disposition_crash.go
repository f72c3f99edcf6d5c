package actors

import (
	"cmp"
	"math/rand/v2"
	"strings"

	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/restart"
	"github.com/magne-actors/magne-actors/internal/wildcard"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// This file decides about a task whose worker process has died. That does not use up an attempt.

// kindCeleryLost is the error kind with which a Celery worker replies after it has recorded the failure
// of a task whose process died.
const kindCeleryLost = "WorkerLostError"

// confirmsCrash reports whether the worker has only recorded an earlier crash of the task m, which may be nil.
func (v *disposition) confirmsCrash(m *task.Message) bool {
	return v.reason == reasonDiscarded && v.kind == kindCeleryLost && m != nil && m.Published != nil && m.Lost > 0
}

// dispositionForLoss adjusts the disposition v for a task whose worker process has died.
func (p *pool) dispositionForLoss(x *run, v disposition, lost *process.LostError) disposition {
	before := x.history()
	among := 0
	if lost.Company > 0 && p.quarantines() {
		among = lost.Company + 1
	}
	if x.context.settled.Load() { // the next worker only records the failure, which needs no process of its own
		v.lostAmong = among
	}
	if v.reason == reasonCancelled {
		if m := x.task.Load(); m != nil && m.Published != nil && x.context.settled.Load() {
			v.crashReport = crashReport(lost)
			v.reportCrashToWorker()
		}
		return v
	}
	v.crashReport = crashReport(lost)
	if v.action == requeueIt || v.action == reassignIt {
		return v
	}
	m := x.task.Load()
	reportsCrashes := m != nil && m.Published != nil // the worker program wants to be told about crashes
	switch lost.Why {
	case process.WhyTimeout:
		if reportsCrashes && before.deaths == 0 {
			v.reportCrashToWorker()
		}
		return v // otherwise it is an ordinary failed attempt
	case process.WhyNeighbour, process.WhyOperator, process.WhyShutdown:
		v.repeatInterrupted(x)
		return v
	}
	v.lostAmong = among
	v.crashedAgain = lost.Company == 0 && before.deaths > 0
	return p.judgeCrash(v, p.policyFor(x), before.deaths, reportsCrashes)
}

// After so many interruptions, a task that its worker stops by itself has failed. It may be the cause of those stops.
const maxStopsByWorker = 5

// interruptions returns how often repeatInterrupted has repeated the job of x.
func (x *run) interruptions() int { return count(x.message.Headers[job.HeaderInterruptions], 0) }

// repeatInterrupted runs the job of x again without using up an attempt, because it has not caused the stop of its
// worker process.
func (v *disposition) repeatInterrupted(x *run) {
	v.interruptions = x.interruptions() + 1
	v.action = retryIt
	v.reason = ""
	v.after = 0
	v.uncounted = true
}

// reportCrashToWorker republishes the job so that the next worker learns of the crash. That worker
// does not run the task. It records the failure where the publisher's framework looks for results.
func (v *disposition) reportCrashToWorker() {
	v.action = retryIt
	v.reason = ""
	v.after = 0
	v.uncounted = true
	v.deaths = 1
}

// judgeCrash decides about a task whose worker process has died. earlier is the number of crashes that
// were counted before. The task may or may not be the cause, so a crash does not use up an attempt and
// has its own limit. With reportsCrashes, the worker program is told about crashes.
//
// A crash with other tasks in the process never makes the task a dead letter, and all such crashes
// together count as one. A worker program that is told about crashes would record a failure, so for it
// they do not count at all.
func (p *pool) judgeCrash(v disposition, policy *Retry, earlier int, reportsCrashes bool) disposition {
	alone := v.lostAmong <= 1
	v.deaths = earlier + 1
	v.uncounted = true
	ignoresCrashWithOthers := reportsCrashes || earlier > 0
	if !alone && ignoresCrashWithOthers {
		v.deaths = earlier
	}
	most := process.DefaultMaxLost
	if o := p.processes.options.Load(); o != nil {
		most = cmp.Or(o.MaxLost, most)
	}
	if reportsCrashes {
		most++ // on the last delivery the worker only records the failure
	}
	crashedTooOften := alone && v.deaths >= most
	if crashedTooOften || wildcard.Matches(policy.DiscardOn, v.kind) {
		v.deadLetter(reasonLost)
		return v
	}
	v.action = retryIt
	v.reason = ""
	v.after = 0
	if alone { // otherwise another task has probably caused the crash
		v.after = restart.Backoff(policy.Backoff).Delay(v.deaths, rand.Float64())
	}
	return v
}

// crashReport describes how a worker process ended, followed by its last lines of output.
func crashReport(e *process.LostError) string {
	head := e.Error()
	log := strings.Builder{}
	for _, line := range e.Exit.Tail {
		log.WriteString("\n" + line.Stream.String() + ": " + line.Text)
	}
	head = clipWithin(head, maxCrashReport/2)
	return head + tail(log.String(), maxCrashReport-len(head))
}

// tail shortens a text to limit bytes. It keeps the end, which usually says what went wrong.
func tail(text string, limit int) string {
	const dots = "\n..."
	text = strings.ToValidUTF8(text, "")
	if len(text) > limit {
		text = dots + strings.ToValidUTF8(text[len(text)-limit+len(dots):], "")
	}
	return text
}

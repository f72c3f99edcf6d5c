package actors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/backlog"
	"github.com/magne-actors/magne-actors/actors/internal/trial"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/restart"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// action is what the router does with a delivery.
type action uint8

const (
	ackIt action = iota + 1
	requeueIt
	retryIt      // after a delay, publish a retry with the next attempt number, then ack
	deadLetterIt // publish a dead letter, then ack
	reassignIt   // the task did not start, so assign it to another worker
)

// verdict is the outcome of one attempt, and says what the router does with the delivery. It does not
// change once a run has it.
type verdict struct {
	action      action
	attempt     int           // number of this attempt, from 1
	after       time.Duration // delay before the retry, for retryIt
	reason      string        // a reason constant; reasonExpired with ackIt means that the task did not run
	err         error         // what went wrong; nil for ackIt
	stack       []byte        // stack trace, if the task panicked
	schedulable bool          // for retryIt: the job of an application is not due yet; see router_schedule.go
	excess      bool          // for reasonTurn: the job is republished for another instance; see router_schedule_excess.go
	uncounted   bool          // the attempt does not count
	kind        string        // task.ErrorKind of err
	snoozes     int           // runs that ended by task.Retry, this one included; 0 if this one did not
	deaths      int           // worker processes that have died while running the task, including this time
	lostAmong   int           // tasks that the last of those processes was running, if there were several; otherwise 0
	crashReport string        // how the last of those processes ended
	traceback   string        // traceback from the worker process, if it sent one
	repeats     bool          // for reasonBusy: see job.HeaderRepeats
	noReply     bool          // a later step of the chain replies to the caller
	crash       bool          // err also crashes the worker actor
	followUps   *followUps    // for ackIt: jobs to publish before the ack, or nil

	// unconfirmed means that the task has published a message on its own connection without getting a
	// confirm. The verdict then holds only for the delivery that the task ran for.
	unconfirmed bool
	rejection   rejection // for deadLetterIt

	// interruptions counts the runs whose process was stopped through no fault of the job, including
	// this one. It is 0 if this one ended otherwise.
	interruptions int
	mark          trial.Mark // for reasonSuspect
	unknownSince  int64      // see job.HeaderUnknownSince; 0 unless the job waits for its task

	suspension *suspension // for reasonSuspended: what the job waits for

	wait      *backlog.Wait   // for retryIt: the store has said that the job cannot start yet
	partition *namedPartition // for reasonTurn: the job moves to the store instead of the delay queues
}

func (v *verdict) acksAtOnce() bool { return v.action == ackIt && v.followUps == nil }

// nextAttempt returns the number of the attempt that follows retryIt.
func (v *verdict) nextAttempt() int {
	if v.uncounted {
		return v.attempt
	}
	return v.attempt + 1
}

// isResult reports whether the verdict is worth storing for a redelivery, which it is not if the job
// is only requeued or reassigned, or if a message that its task has published may be lost.
func (v *verdict) isResult() bool {
	if v.unconfirmed {
		return false
	}
	return v.action == ackIt || v.action == retryIt || v.action == deadLetterIt
}

// flatten replaces the error with its text, on the task's goroutine. The Error method of a handler's
// error may panic, for example on a nil pointer, and that must not happen in the router.
func (v *verdict) flatten() {
	if p, ok := v.err.(*task.PanicError); ok { //nolint:errorlint // unwrapping calls the handler's code
		v.stack = p.Stack
	}
	v.err = errors.New(textOf(v.err))
}

func textOf(err error) (text string) {
	defer func() {
		if r := recover(); r != nil {
			text = fmt.Sprintf("an error of type %T that panics when it is read", err)
		}
	}()
	return err.Error()
}

// logLevel returns the level at which the failure is logged: ERROR for a panic, and otherwise usual.
func (v *verdict) logLevel(usual slog.Level) slog.Level {
	if len(v.stack) > 0 {
		return slog.LevelError
	}
	return usual
}

// attrs adds the error, and the stack of a panic, to the attributes of a log line.
func (v *verdict) attrs(attrs ...any) []any {
	attrs = append(attrs, "err", v.err)
	if len(v.stack) > 0 {
		attrs = append(attrs, "stack", string(v.stack))
	}
	if v.traceback != "" {
		attrs = append(attrs, "traceback", v.traceback)
	}
	return attrs
}

// Causes of a cancelled task context; context.Cause tells a handler which.
var (
	// ErrTimeout means that the task has reached its pool's timeout.
	ErrTimeout = errors.New("the job's timeout is over")
	// ErrShutdown means that the task did not finish within Options.Shutdown.
	ErrShutdown error = task.StopError("the shutdown time is over")
	// ErrAborted means that System.Abort has forced a shutdown.
	ErrAborted error = task.StopError("aborted")
	// errReplaced means that the task's router has crashed. The broker redelivers the message.
	errReplaced error = task.StopError("the pool is being restarted")
)

// judge decides what becomes of a delivery after a run that ended with err. cause is
// the cause of the task's context if that was cancelled; random is from [0,1).
func judge(p *Retry, before history, err, cause error, random float64) verdict {
	v := verdict{attempt: before.attempt, err: err, kind: kindOf(err)}
	outcome := task.OutcomeOf(err)
	switch {
	case outcome.Kind == task.KindDone:
		v.action = ackIt
	case errors.Is(cause, ErrCancelled): // however the task has reacted to it
		v.deadLetter(reasonCancelled)
	case outcome.Kind == task.KindDiscard && errors.Is(err, task.ErrUnknown):
		v.deadLetter(reasonUnknownTask)
	case outcome.Kind == task.KindDiscard:
		v.deadLetter(reasonDiscarded)
	// The shutdown interrupted the handler, so the attempt does not count.
	case errors.Is(cause, ErrShutdown) || errors.Is(cause, ErrAborted):
		v.action = requeueIt
	case errors.Is(cause, errReplaced) || errors.Is(cause, errLeaseLost):
		v.action = reassignIt
	case outcome.Kind == task.KindRetry:
		return v.snooze(p, before, outcome.After, random)
	case !p.retries(v.kind, classesOf(err)...):
		v.deadLetter(reasonDiscarded)
	case v.attempt >= p.MaxAttempts:
		v.deadLetter(exhausted(v.kind, err))
	default:
		v.action = retryIt
		v.after = restart.Backoff(p.Backoff).Delay(v.attempt, random)
	}
	return v
}

// exhausted names the reason why no further attempt is made.
func exhausted(kind string, err error) string {
	switch {
	case kind == task.KindPanic:
		return reasonPanic
	case kind == task.KindTimeout, errors.Is(err, ErrTimeout), errors.Is(err, context.DeadlineExceeded):
		return reasonTimeout
	}
	return reasonMaxAttempts
}

// republishBackoff is the delay before a failed publication is tried again.
var republishBackoff = restart.Backoff{Initial: time.Second, Max: 30 * time.Second}

// overdue is the error of a task whose handler did not return in time.
func overdue(limit, grace time.Duration) error {
	return fmt.Errorf("%w (%v), and its handler has not returned %v after its context was cancelled", ErrTimeout, limit, grace)
}

// verdictOn returns the verdict for a run that ended with err. cause is the cause of the task's
// context, or nil if it was not cancelled.
func (p *pool) verdictOn(x *run, err, cause error) verdict {
	before := x.history()
	timedOutWaiting := errors.Is(err, process.ErrTakenBack) && errors.Is(cause, ErrTimeout)
	notStarted := errors.Is(err, process.ErrNotStarted) && cause == nil
	if notStarted || timedOutWaiting {
		return verdict{action: reassignIt, attempt: before.attempt, err: err, crash: errors.Is(err, process.ErrCannotStart)}
	}
	v := judge(p.policyFor(x), before, err, cause, rand.Float64())
	if v.reason == reasonUnknownTask {
		p.awaitDeployment(x, &v, time.Now())
	}
	if failed, ok := errors.AsType[*process.TaskError](err); ok {
		if outcome := task.OutcomeOf(err); outcome.Kind == task.KindRetry && failed.Kind == kindNotDue && cause == nil {
			return notDue(x.task.Load(), before.attempt, outcome.After)
		}
		v.traceback = tail(failed.Traceback, maxTracebackHeader)
	}
	if lost, ok := errors.AsType[*process.LostError](err); ok {
		return p.verdictOnLoss(x, v, lost)
	}
	if m := x.task.Load(); v.reason == reasonDiscarded && v.kind == kindCeleryLost && m != nil && m.Published != nil && m.Lost > 0 {
		v.deadLetter(reasonLost)
	}
	return v
}

// kindNotDue is the kind of a worker's retry reply for a message that names a later time.
const kindNotDue = "NotDue"

// notDue returns the verdict for attempt n of a job that is to start after wait.
func notDue(m *task.Message, n int, wait time.Duration) verdict {
	return verdict{action: retryIt, attempt: n, after: wait, uncounted: true, schedulable: m.Published != nil}
}

// kindCeleryLost is the error kind with which a Celery worker replies after it has recorded the failure
// of a task whose process died.
const kindCeleryLost = "WorkerLostError"

// verdictOnLoss adjusts the verdict v for a task whose worker process has died.
func (p *pool) verdictOnLoss(x *run, v verdict, lost *process.LostError) verdict {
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
		// The task did not cause the exit, so it runs again without using up an attempt.
		v.interruptions = count(x.message.Headers[job.HeaderInterruptions], 0) + 1
		v.action = retryIt
		v.reason = ""
		v.after = 0
		v.uncounted = true
		return v
	}
	v.lostAmong = among
	return p.judgeCrash(v, p.policyFor(x), before.deaths, reportsCrashes)
}

// reportCrashToWorker republishes the job so that the next worker learns of the crash. That worker
// does not run the task. It records the failure where the publisher's framework looks for results.
func (v *verdict) reportCrashToWorker() {
	v.action = retryIt
	v.reason = ""
	v.after = 0
	v.uncounted = true
	v.deaths = 1
}

// afterEarlyAck returns the verdict for the task m, which acked its message before it ended. That
// message cannot be requeued, and must not run again unless the task has asked for it.
func (v verdict) afterEarlyAck(m *task.Message) *verdict {
	switch {
	case v.action == ackIt, v.action == deadLetterIt, v.snoozes > 0:
	case v.crashReport == "":
		v.deadLetter(exhausted(v.kind, v.err))
	case m.Published != nil && m.Lost == 0:
		v.reportCrashToWorker()
	default:
		v.deadLetter(reasonLost)
	}
	return &v
}

// judgeCrash decides about a task whose worker process has died. earlier is the number of crashes that
// were counted before. The task may or may not be the cause, so a crash does not use up an attempt and
// has its own limit. With reportsCrashes, the worker program is told about crashes.
//
// A crash with other tasks in the process never makes the task a dead letter, and all such crashes
// together count as one. A worker program that is told about crashes would record a failure, so for it
// they do not count at all.
func (p *pool) judgeCrash(v verdict, policy *Retry, earlier int, reportsCrashes bool) verdict {
	alone := v.lostAmong <= 1
	v.deaths = earlier + 1
	v.uncounted = true
	ignoresCrashWithOthers := reportsCrashes || earlier > 0
	if !alone && ignoresCrashWithOthers {
		v.deaths = earlier
	}
	most := process.DefaultMaxLost
	if o := p.processOptions.Load(); o != nil {
		most = cmp.Or(o.MaxLost, most)
	}
	if reportsCrashes {
		most++ // on the last delivery the worker only records the failure
	}
	crashedTooOften := alone && v.deaths >= most
	if crashedTooOften || matches(policy.DiscardOn, v.kind) {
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
	head = strings.ToValidUTF8(head[:min(len(head), maxCrashReport/2)], "")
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

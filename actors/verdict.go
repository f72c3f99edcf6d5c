package actors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/restart"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// action is what the router does with a delivery.
type action uint8

const (
	ackIt action = iota + 1
	requeueIt
	retryIt      // publish a copy with the next attempt number after a wait, then ack
	deadLetterIt // publish a copy to the dead-letter queue, then ack
	reassignIt   // give it to another worker: it was not started
)

// verdict is what became of one attempt.
type verdict struct {
	action    action
	attempt   int           // the one that was made, from 1
	after     time.Duration // for retryIt
	reason    string        // for deadLetterIt, one of the reasons below; reasonExpired for ackIt: it was not run
	err       error         // what went wrong; nil for ackIt
	stack     []byte        // of a panic
	uncounted bool          // the attempt does not count
	kind      string        // of err, as task.ErrorKind has it
	snoozes   int           // runs that ended by task.Retry, this one included; 0 if this one did not
	deaths    int           // workers that have died under the task, this one included
	autopsy   string        // of the last of them
	traceback string        // of the worker's language, if it sent one
	task      string        // where the policies of tasks differ: whose
	crash     bool          // the worker fails by err as well
	sequel    *sequel       // for ackIt: what is published first; nil: nothing

	// For reasonReturned: what the copy records.
	returns uint8
	suspect bool

	// reply is set when the reply to the caller is all that remains to be published.
	reply *broker.Publication
}

func (v *verdict) acksAtOnce() bool { return v.action == ackIt && v.sequel == nil && v.reply == nil }

// isResult reports whether the verdict is on a run, and not one that puts it off.
func (v *verdict) isResult() bool {
	return v.action == ackIt || v.action == retryIt || v.action == deadLetterIt
}

// flatten replaces the error by its text, on the goroutine of the task: an error
// of a handler may panic when it is asked for it, as a nil pointer does, and
// must not do that in the router.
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

// The reasons of dead letters, as the header x-reason gives them.
const (
	reasonDecode      = "decode"       // the body is not what the pool's codec reads
	reasonOversize    = "oversize"     // the body is larger than the pool takes
	reasonUnknownTask = "unknown_task" // no handler has that name
	reasonDiscarded   = "discarded"    // the handler or the policy said that trying again is useless
	reasonMaxAttempts = "max_attempts" // every attempt has failed
	reasonPanic       = "panic"        // every attempt has failed, the last by a panic
	reasonTimeout     = "timeout"      // every attempt has failed, the last by its timeout
	reasonMaxSnoozes  = "max_snoozes"  // put off too often
	reasonCancelled   = "cancelled"    // by an operator
	reasonLost        = "worker_lost"  // too many worker processes have died under it
	reasonUnsupported = "unsupported"  // it needs what no instance has known that it came to
	reasonExpired     = "expired"      // it has failed, and then it was too late to try again
	reasonUndelivered = "undelivered"  // a task has sent it, and it has no way to its queue

	reasonInstanceLost = "instance_lost" // the whole instance has ended under it, again and again
)

// Causes of a cancelled task context; context.Cause tells a handler which.
var (
	// ErrTimeout: the task has reached its pool's timeout.
	ErrTimeout = errors.New("the task's timeout is over")
	// ErrShutdown: the time for running tasks to finish is over.
	ErrShutdown error = task.StopError("the shutdown time is over")
	// ErrAborted: the runtime was told to stop at once.
	ErrAborted error = task.StopError("aborted")
	// errReplaced: the router of the task crashed; the broker gives the
	// delivery out again.
	errReplaced error = task.StopError("the pool is being restarted")
)

// judge decides what becomes of a delivery after a run that ended with err. cause is
// the cause of the task's context if that was cancelled; random is from [0,1).
func judge(p *Retry, before past, err, cause error, random float64) verdict {
	v := verdict{attempt: before.attempt, err: err, kind: kindOf(err)}
	outcome := task.OutcomeOf(err)
	switch {
	case outcome.Kind == task.KindDone:
		v.action = ackIt
	case outcome.Kind == task.KindDiscard && errors.Is(err, task.ErrUnknown):
		v.action, v.reason = deadLetterIt, reasonUnknownTask
	case outcome.Kind == task.KindDiscard:
		v.action, v.reason = deadLetterIt, reasonDiscarded
	case errors.Is(cause, ErrCancelled):
		v.action, v.reason = deadLetterIt, reasonCancelled
	// We took the attempt away from the handler, so it does not count.
	case errors.Is(cause, ErrShutdown) || errors.Is(cause, ErrAborted):
		v.action = requeueIt
	case errors.Is(cause, errReplaced):
		v.action = reassignIt
	case outcome.Kind == task.KindRetry:
		return v.snooze(p, before, outcome.After, random)
	case !p.retries(v.kind):
		v.action, v.reason = deadLetterIt, reasonDiscarded
	case v.attempt >= p.MaxAttempts:
		v.action, v.reason = deadLetterIt, exhausted(v.kind, err)
	default:
		v.action, v.after = retryIt, restart.Backoff(p.Backoff).Delay(v.attempt, random)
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

// undecodable is the verdict on a delivery that cannot be run at all.
func undecodable(attempt int, reason string, err error) verdict {
	return verdict{action: deadLetterIt, attempt: attempt, reason: reason, err: err}
}

// errStuck is shown while abandoned tasks keep slots of a worker.
const errStuck = "abandoned tasks keep slots of a worker: their handlers ignore the end of their context; restart the process to get rid of them"

// republishBackoff is the wait after a copy that could not be published.
var republishBackoff = restart.Backoff{Initial: time.Second, Max: 30 * time.Second}

// overdue is the error of a task whose handler did not return in time.
func overdue(limit, grace time.Duration) error {
	return fmt.Errorf("%w (%v), and its handler has not returned %v after its context was cancelled", ErrTimeout, limit, grace)
}

// verdictOn is the verdict on a run that ended with err; cause is that of its context, if
// that is done.
func (p *pool) verdictOn(x *run, err, cause error) verdict {
	before := pastOf(x.message)
	timedOutWaiting := errors.Is(err, process.ErrTakenBack) && errors.Is(cause, ErrTimeout)
	if errors.Is(err, process.ErrNotStarted) && cause == nil || timedOutWaiting {
		return verdict{action: reassignIt, attempt: before.attempt, err: err, crash: errors.Is(err, process.ErrCannotStart)}
	}
	policy := p.policyFor(x)
	v := judge(policy, before, err, cause, rand.Float64())
	if policy != &p.Retry {
		v.task = x.task.Load().Name
	}
	if failed, ok := errors.AsType[*process.TaskError](err); ok {
		v.traceback = tail(failed.Traceback, maxTracebackHeader)
	}
	lost, ok := errors.AsType[*process.LostError](err)
	if !ok {
		return v
	}
	if v.reason == reasonCancelled {
		if m := x.task.Load(); m != nil && m.Published != nil && x.context.settled.Load() {
			v.autopsy = autopsy(lost)
			v.tellWorker()
		}
		return v
	}
	v.autopsy = autopsy(lost)
	if v.action == requeueIt || v.action == reassignIt {
		return v
	}
	m := x.task.Load()
	told := m != nil && m.Published != nil // its worker hears of each death
	switch lost.Why {
	case process.WhyTimeout:
		if told && before.deaths == 0 {
			v.tellWorker()
		}
		return v // else a failed attempt like any other
	case process.WhyNeighbour, process.WhyOperator, process.WhyShutdown:
		// The task is not to blame: it is run again as if it had not been run.
		v.action, v.reason, v.after, v.uncounted = retryIt, "", 0, true
		return v
	}
	return p.judgeDeath(v, policy, before.deaths+1, lost.Company > 0 && p.quarantines(), told)
}

// tellWorker has the next worker hear of the death, which does not run the task but notes its
// failure where the framework of its publishers looks for it.
func (v *verdict) tellWorker() {
	v.action, v.reason, v.after, v.uncounted, v.deaths = retryIt, "", 0, true, 1
}

// judgeDeath decides about a task under which n workers have died by now. It may
// have killed them or have been there by chance: a death is no attempt, but there
// is a limit to them. Where suspects run alone, the death of a worker with
// several tasks convicts none of them: each runs alone the next time. told says that the
// workers hear of the deaths.
func (p *pool) judgeDeath(v verdict, policy *Retry, n int, inCompany, told bool) verdict {
	v.deaths, v.uncounted = n, true
	most := process.DefaultMaxLost
	if o := p.latest.Load(); o != nil {
		most = cmp.Or(o.MaxLost, most)
	}
	if told {
		most++ // the last time the worker does not run the task, but notes its failure
	}
	if n >= most && !inCompany || matches(policy.DiscardOn, v.kind) {
		v.action, v.reason = deadLetterIt, reasonLost
		return v
	}
	v.action, v.reason, v.after = retryIt, "", restart.Backoff(policy.Backoff).Delay(n, rand.Float64())
	return v
}

// autopsy is what a dead letter says of the worker's end: what happened, and the
// end of the log.
func autopsy(e *process.LostError) string {
	head, log := e.Error(), strings.Builder{}
	for _, line := range e.Exit.Tail {
		log.WriteString("\n" + line.Stream.String() + ": " + line.Text)
	}
	head = strings.ToValidUTF8(head[:min(len(head), maxAutopsyHeader/2)], "")
	return head + tail(log.String(), maxAutopsyHeader-len(head))
}

// tail is the end of a text that is longer than limit bytes: there it says what went wrong.
func tail(text string, limit int) string {
	const dots = "\n..."
	text = strings.ToValidUTF8(text, "")
	if len(text) > limit {
		text = dots + strings.ToValidUTF8(text[len(text)-limit+len(dots):], "")
	}
	return text
}

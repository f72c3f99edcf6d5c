package health

import (
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/brokerlimit"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/probe"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

const (
	// leastCrashes is how many workers must have crashed in the last failingMinutes. Surviving one
	// crash is the supervisor's ordinary work.
	leastCrashes = 3
	// stuckGrace is how long a pool may be stuck without a warning, so that a reconnection or a
	// restart of its workers raises none.
	stuckGrace = 5 * time.Second
	// startGrace replaces stuckGrace for a pool that is still starting and has had no error.
	startGrace = time.Minute
	// deferredGrace is the longest wait for deferred tasks that raises no backlog warning.
	deferredGrace = 10 * time.Second
)

// aboutProbe returns the warnings of the probe. connected is when the pools connected to the broker.
// While they have no connection, pool_stuck reports that, and the probe's failures add nothing.
// unasked is why the broker has not reported the queue lengths.
func aboutProbe(p *probe.Result, unasked error, connected time.Time) (all []supervisor.Warning) {
	if connected.IsZero() {
		return nil
	}
	if brokerlimit.Connections(unasked) {
		all = append(all, probe.LimitWarning(unasked))
	} else if p.Refused != nil {
		all = append(all, probe.LimitWarning(p.Refused))
	}
	if p.PublishingFails(connected) {
		all = append(all, p.PublishWarning())
	}
	return append(all, p.DelayWarnings()...)
}

// facts is the input of the warning rules for one pool.
type facts struct {
	stats       *actors.PoolStats
	work        *control.PoolWork // the pool's numbers, with Condition already set
	history     *history
	state       State
	oldest      actors.Task // the oldest overdue task
	timedOut    timedOut
	now         time.Time
	stuckAfter  time.Duration
	noFile      bool   // see Judge.NoFile
	library     bool   // see Judge.Library
	failureText string // the result of failure
	brokerError string // why there is no connection to the broker
	tlsFailed   bool   // that is because of a certificate or the TLS settings
	crashSignal string // see supervisor.Node

	noWorkersLeft bool
}

// warnings returns the reasons why the work of a pool is not getting done, the most urgent first.
func (f *facts) warnings() (all []supervisor.Warning) {
	for _, rule := range []struct {
		kind  string
		check func() (cause, remedy string)
	}{
		{warning.PoolStopped, f.stopped},
		{warning.PoolStuck, f.stuck},
		{warning.TasksIgnoreTimeout, f.ignoringTimeout},
		{warning.TasksHanging, f.hanging},
		{warning.WorkersCrashing, f.crashing},
		{warning.TasksFailing, f.failing},
		{warning.FallingBehind, f.behind},
		{warning.BacklogDeferred, f.deferred},
		{warning.DelaysEarly, f.early},
	} {
		if cause, remedy := rule.check(); cause != "" {
			all = append(all, supervisor.Warning{Kind: rule.kind, Name: f.work.Pool, Cause: cause, Remedy: remedy})
		}
	}
	return append(all, f.failingTasks()...)
}

func (f *facts) stopped() (cause, remedy string) {
	if f.state != Parked {
		return "", ""
	}
	remedy = "Fix the cause, which `magne-actors why %[1]s` shows, then run `magne-actors restart %[1]s`."
	if f.stats.Recovers {
		remedy = "Fix the cause, which `magne-actors why %[1]s` shows. The pool then resumes by itself, or at once with `magne-actors restart %[1]s`."
	}
	return f.work.Sentence + detail("Last crash", f.work.LastCrash), fmt.Sprintf(remedy, f.work.Pool)
}

func (f *facts) stuck() (cause, remedy string) {
	w := f.work
	grace := stuckGrace
	if !f.history.consumed && w.Crashes == 0 && f.stats.Liveness.Cause == "" {
		grace = startGrace
	}
	if w.Condition != control.Stuck || w.StopsAt == control.AtTasks || f.now.Sub(f.history.stuck) < grace {
		return "", ""
	}
	if fault := f.stats.Liveness.Fault; fault == actors.FaultStore || fault == actors.FaultAbandoned { // these have their own warnings
		return "", ""
	}
	switch w.StopsAt {
	case control.AtBroker:
		if f.tlsFailed {
			return w.Sentence + detail("Last error", f.brokerError),
				"Check the broker's certificate and the files in broker.tls. They are read again for each connection, so the pool continues by itself once they are correct."
		}
		if atConnectionLimit(f.stats) {
			return w.Sentence + detail("Last error", f.brokerError), "Raise the broker's limit on connections, or run fewer instances. The pool connects by itself when a connection is free."
		}
		if hasFullDisk(f.stats) {
			return w.Sentence, "Free at least 20 MiB of disk space. The pool then continues by itself."
		}
		return w.Sentence, "Check the broker and the network. `magne-actors why broker` shows the last error. The pool continues by itself when the broker is back."
	case control.AtWorkers:
		if f.noWorkersLeft {
			return w.Sentence + detail("Last crash", w.LastCrash), "Change the pool's restart setting to permanent, then reload or restart the instance."
		}
		return w.Sentence + detail("Last crash", w.LastCrash), fmt.Sprintf("Run `magne-actors logs %s` to see why the workers do not start.", w.Pool)
	default:
		return w.Sentence, "Run `magne-actors doctor` to check the queue and the permissions on the broker. The pool keeps trying."
	}
}

func (f *facts) hanging() (cause, remedy string) {
	w := f.work
	switch {
	case f.timedOut.Count > 0 && w.Overdue == int64(f.timedOut.Count): // these have their own warning
		return "", ""
	case w.Overdue > 0:
		cause = fmt.Sprintf("%s may be hanging. The oldest, %s (id %s), has been running for %s.", display.Quantity(w.Overdue, "job"), f.oldest.Name, f.oldest.ID, display.Span(f.now.Sub(f.oldest.Since)))
	case w.StopsAt == control.AtTasks && w.Condition == control.Stuck:
		cause = w.Sentence
	default:
		return "", ""
	}
	if w.Usual > 0 {
		cause += " A job usually takes " + display.Span(w.Usual) + "."
	}
	remedy = "`magne-actors tasks` lists the running jobs and `magne-actors cancel ID` ends one. If jobs may take this long, "
	if f.library {
		return cause, remedy + "give the Job a Timeout, or let it report progress."
	}
	if f.noFile {
		return cause, remedy + "give them a time_limit, or restart with a higher MAGNE_CONTROL_STUCK_AFTER (now " + display.Span(f.stuckAfter) + ")."
	}
	return cause, remedy + "give the pool a timeout, let them report progress, or raise control.stuck_after (now " + display.Span(f.stuckAfter) + ")."
}

func (f *facts) crashing() (cause, remedy string) {
	sum := recent(f.work.Hour)
	crashes := sum.Crashes - sum.FixedStarts
	if crashes < leastCrashes || f.state == Parked {
		return "", ""
	}
	if o := &f.stats.Outcomes; o.Panics > 0 && o.Panics >= o.Crashes {
		cause = fmt.Sprintf("Handlers have panicked %s in the last %s. Each panic is a failed attempt, and other jobs keep running.", display.Quantity(crashes, "time"), display.Span(failingMinutes*time.Minute))
		return cause + detail("Last error", f.work.LastCrash), fmt.Sprintf("Fix the handler. `magne-actors logs %s` shows the stack trace.", f.work.Pool)
	}
	remedy = fmt.Sprintf("Run `magne-actors logs %s` to see their last output.", f.work.Pool)
	if f.crashSignal == "SIGKILL" {
		remedy += " A worker killed by SIGKILL has often run out of memory."
	}
	return fmt.Sprintf("Workers have crashed %s in the last %s.", display.Quantity(crashes, "time"), display.Span(failingMinutes*time.Minute)) + detail("Last crash", f.work.LastCrash), remedy
}

func (f *facts) failing() (cause, remedy string) {
	w := f.work
	if cause = f.failureText; cause == "" {
		return "", ""
	}
	return cause + retries(w, f.now) + detail("Last error", w.LastError), f.failureRemedy(recent(w.Hour).Failed > 0, "--all")
}

// failureRemedy advises a replay of the dead letters that the flags in selection select.
func (f *facts) failureRemedy(hasDeadLetters bool, selection string) string {
	w := f.work
	remedy := "Fix the cause of the error."
	if w.Retrying > 0 {
		remedy += fmt.Sprintf(" The retries run by themselves; `magne-actors delayed list --queue %s` shows them.", w.Queue)
	}
	if hasDeadLetters {
		remedy += fmt.Sprintf(" `magne-actors dlq groups %[1]s` shows the dead letters, and `magne-actors dlq replay %[1]s %[2]s` runs the failed jobs again.", w.Queue, selection)
	}
	return remedy
}

func (f *facts) behind() (cause, remedy string) {
	w := f.work
	if w.Condition != control.Behind {
		return "", ""
	}
	remedy = fmt.Sprintf("Add workers with `magne-actors scale %s N`, or start more instances.", w.Pool)
	switch {
	case w.Throttle == nil || w.Throttle.Waiting == 0:
	case hasRateLimits(w):
		remedy = "Raise the rate_limit of the tasks, start more instances, or send fewer jobs."
	default:
		remedy = "Raise the limit of the throttle " + w.Throttle.Name + ", or send fewer jobs."
	}
	if w.Messages == nil {
		return w.Sentence, remedy
	}
	return w.Sentence + " The queue holds " + display.Quantity(*w.Messages, "job") + ".", remedy
}

func (f *facts) deferred() (cause, remedy string) {
	w := f.work
	if w.Deferred == 0 || !f.now.Before(f.history.deferred) || limitsTasks(w) { // a rate limit is meant to hold tasks back
		return "", ""
	}
	return deferred(w, f.now) + " They wait in the delay queues, so the length of the queue does not include them.",
		fmt.Sprintf("They run when their turn comes; more workers make that sooner. `magne-actors queue purge %s` removes them together with the rest of the queue.", w.Queue)
}

func (f *facts) early() (cause, remedy string) {
	if f.history.early.IsZero() || f.now.Sub(f.history.early) >= failingMinutes*time.Minute {
		return "", ""
	}
	return "Delayed jobs have left the delay queues before they were due. The pool has delayed them again.",
		"A policy with message-ttl causes that: set the policy that `magne-actors topology policy` prints. " +
			"If there is no such policy, synchronize the clocks of this machine and of the publishers."
}

// detail returns " label: text", or "" if text is empty.
func detail(label, text string) string {
	if text == "" {
		return ""
	}
	return " " + label + ": " + text
}

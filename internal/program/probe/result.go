package probe

import (
	"fmt"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/database/dbfault"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// UntestedRemedy says what the probe needs from the broker; see Result.Untested.
const UntestedRemedy = `give the user configure, write and read permission on ^magne\.v1\.(probe|delay|deliver), write permission on amq.default, and room for two more queues`

// Result is what the probe has observed. The zero value has no findings.
type Result struct {
	At       time.Time // when the last round began
	Embedded bool      // the broker is the embedded one

	Refused error // the broker's limit on connections has refused the probe, so nothing was tested

	Confirmed    bool      // the broker confirmed the last publish
	PublishError string    // why it did not; "" if it did, or if the user may not publish
	Blocked      bool      // PublishError is the reason that the broker gave for blocking publishers
	FailingSince time.Time // since when publishing has been failing

	// OldestSegmentQueues is as in embedded.Status. The probe cannot see it, so only a caller that runs the broker sets it.
	OldestSegmentQueues []string

	Levels       int      // how many levels of delay queues exist
	DelaysTested bool     // the delay queues exist, and messages are sent through them
	Missing      []string // delay queues and exchanges that do not exist, or are not bound
	Late         []string // delay queues from which the probe's messages have not come back
	OthersWork   bool     // other delay queues have returned a message since the last of Late was tested

	Untested string // which check the broker does not permit, and why; "" if it permits all
}

// PublishingFails reports whether publishing has been failing for long enough to warn. Short blocks
// are normal on the embedded broker. Failures before the given time do not count.
func (r *Result) PublishingFails(after time.Time) bool {
	return r.PublishError != "" && min(r.At.Sub(r.FailingSince), r.At.Sub(after)) >= retryEvery
}

// PublishWarning describes the failure to publish.
func (r *Result) PublishWarning() supervisor.Warning {
	const effect = ". No application can send jobs, and retries, dead letters and schedules wait."
	w := supervisor.Warning{Kind: warning.PublishingFailing, Name: "broker", Cause: "The broker blocks all publishers: " + r.PublishError + effect}
	switch {
	case !r.Blocked:
		w.Cause = "The broker does not accept a test message on a new connection: " + r.PublishError + ". Sending jobs, retries and dead letters may fail too."
		w.Remedy = "Check the broker's log, its limit on connections, and the user's password."
	case strings.Contains(r.PublishError, "data directory"): // AMQP has no code for the reason
		w.Remedy = "Put the data directory back at its path, and publishing continues by itself. If you have renamed or moved it, you can instead restart from its new place. " +
			"If it was deleted, let the queues drain and then restart, or restore " + dbfault.Backup + "."
	case r.PublishError == "disk failed":
		w.Remedy = "A write to the broker's disk has failed, and only a restart recovers the broker. An instance shuts down by itself. " +
			"Check the disk and the kernel's log, then start it again."
	case r.PublishError == "cannot open a file":
		w.Remedy = "The broker's log names the file and the error. If there are too many open files, close idle connections or raise the limit (ulimit -n). " +
			"Publishing then continues by itself."
	case r.Embedded:
		w.Remedy = "Free disk space, and publishing continues by itself. " + r.shrinkLog() + " If job records fill the disk, restart with a lower store.keep."
	default:
		w.Remedy = "Free memory or disk space on the node that `rabbitmq-diagnostics alarms` names, or change vm_memory_high_watermark or disk_free_limit. " +
			"Publishing then continues by itself."
	}
	return w
}

// shrinkLog says which jobs must go before the embedded broker can delete a file.
func (r *Result) shrinkLog() string {
	const advice = "Finishing or purging the jobs in the oldest segment of the broker's log frees space too"
	if len(r.OldestSegmentQueues) == 0 {
		return advice + "; `magne-actors broker status` names their queues."
	}
	return advice + ". They are in " + clip.List(r.OldestSegmentQueues, 5) + "."
}

// LimitWarning describes that the broker has refused a connection for monitoring with err.
func LimitWarning(err error) supervisor.Warning {
	return supervisor.Warning{
		Kind: warning.ConnectionLimit, Name: "broker",
		Cause: "Jobs run, but the broker has no connection to spare for the health checks, so some faults raise no warning: " + strings.TrimPrefix(err.Error(), "amqp: ") + ".",
		Remedy: "Raise the broker's limit on connections (broker.embedded.limits.connections for the embedded broker), or run fewer senders or instances. " +
			"With control.probe_interval: 0s, each instance needs one connection less.",
	}
}

// applyCommand returns the command that repairs the levels of delay queues that exist, and adds no other.
func (r *Result) applyCommand() string {
	if r.Levels == 0 || r.Levels == delayqueue.Levels {
		return "`magne-actors topology apply --delays`"
	}
	return fmt.Sprintf("`magne-actors topology apply --max-delay %s`", delayqueue.Wait(r.Levels-1, 8))
}

// DelayWarnings describes the faults of the delay queues.
func (r *Result) DelayWarnings() (all []supervisor.Warning) {
	if len(r.Missing) > 0 {
		all = append(all, supervisor.Warning{
			Kind: warning.DelaysMissing, Name: "broker",
			Cause: fmt.Sprintf("The set of delay queues is incomplete, so some delayed jobs and retries cannot be delivered. Missing or not bound: %s.", clip.List(r.Missing, 3)),
			Remedy: fmt.Sprintf("Run %s as a user who may configure magne.v1.*. The delay queues need room for %d queues under the max-queues limit of the virtual host.",
				r.applyCommand(), len(delayqueue.QueuesOf(r.Levels))+1),
		})
	}
	if len(r.Late) == 0 {
		return all
	}
	const (
		full    = "A queue that is full and rejects publishes holds up the due jobs of all queues: raise its length limit, or let it be consumed. "
		stopped = "If RabbitMQ's log mentions rabbit_fifo_dlx_sup, its dead-lettering has stopped: restart that node. "
		policy  = "A policy for all queues can redirect or hold up delayed jobs: set the one that `magne-actors topology policy` prints, " +
			"then send redirected jobs again with `magne-actors dlq replay " + delayqueue.UndeliveredQueue + " --all`. "
	)
	deleted := r.applyCommand() + " restores deleted bindings. "
	remedy := policy + stopped + full + deleted
	if r.Embedded {
		remedy = deleted
	} else if r.OthersWork {
		remedy = full + policy + stopped + deleted
	}
	return append(all, supervisor.Warning{
		Kind: warning.DelaysLate, Name: "broker", Remedy: strings.TrimSpace(remedy),
		Cause: fmt.Sprintf("Delayed jobs and retries are not delivered when they are due. Test messages have not come back from %s: %s.",
			display.Count(len(r.Late), "delay queue"), clip.List(r.Late, 3)),
	})
}

package actors

import (
	"time"

	"github.com/magne-actors/magne-actors/actors/internal/backlog"
	"github.com/magne-actors/magne-actors/actors/internal/trial"
)

// verdictDetails are the fields of a verdict that only one feature sets and reads.
type verdictDetails struct {
	schedulable  bool       // for retryIt: the job of an application is not due yet; see router_schedule.go
	excess       bool       // for reasonTurn: the job is republished for another instance; see router_schedule_excess.go
	repeats      bool       // for reasonBusy: see job.HeaderRepeats
	body         []byte     // for reasonBusy: if not nil, the body of the deferred copy
	mark         trial.Mark // for reasonSuspect
	unknownSince int64      // see job.HeaderUnknownSince; 0 unless the job waits for its task

	suspension *suspension     // for reasonSuspended: what the job waits for
	wait       *backlog.Wait   // for retryIt: the store has said that the job cannot start yet
	partition  *namedPartition // for reasonTurn: the job moves to the store instead of the delay queues
}

// turnVerdict returns the verdict that defers x, which has not started, without using up an attempt.
func turnVerdict(x *run, after time.Duration) verdict {
	return verdict{action: retryIt, reason: reasonTurn, attempt: attemptOf(x.message), after: after, uncounted: true}
}

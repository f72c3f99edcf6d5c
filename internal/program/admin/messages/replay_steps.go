package messages

import (
	"context"
	"errors"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// This file keeps a replay from repeating the steps of a job whose record has expired.

var errStepsExpired = errors.New("its recorded steps are no longer stored (store.keep_failed), so it needs `dlq replay --force`")

// hasExpiredSteps reports whether a dead letter had steps, and its id has no record any more. It is false if the job
// store does not answer. The instance that gets the job then refuses it instead.
func (r *replay) hasExpiredSteps(ctx context.Context, d *broker.Delivery, l *dlq.Letter) bool {
	if r.opts.Force || !hadSteps(d.Headers) {
		return false
	}
	status, answered := r.statuses.status(ctx, l.ID)
	return answered && status.State == jobstore.Unknown
}

func hadSteps(headers map[string]any) bool {
	if recorded, described := headers[job.HeaderSteps]; described {
		return recorded == job.StepsRecorded
	}
	return headers[job.HeaderSuspended] != nil
}

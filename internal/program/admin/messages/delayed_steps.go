package messages

import (
	"context"
	"slices"

	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// This file reaches the durable jobs that wait for the retry of a step. They are suspended, so the job store has their
// messages.

// InStep is DelayedMessage.In of such a job.
const InStep = "a step"

// scanStepRetries continues a scan with up to limit such jobs.
func (s *DelayedScan) scanStepRetries(ctx context.Context, in *instances, limit int) error {
	// A job that the command has just started may have failed again, and must keep its new backoff.
	query := jobrecord.BacklogQuery{Queues: s.filter.Queues, After: jobrecord.BacklogCursor{End: s.from.End}}
	if search := s.client.search; search != nil {
		if query.IDs = search.suspendedSteps(); query.IDs == nil {
			return nil
		}
	} else if found, err := s.records.hasStepRetries(ctx, query.Queues); !found {
		return err
	}
	member, err := in.findStore(ctx)
	if err != nil {
		return storeError{err}
	}
	return s.scanPages(ctx, &backlog{instances: in, member: member, place: InStep, newTime: s.newTime}, query, limit)
}

// suspendedSteps returns the ids of the messages of those searched jobs that are suspended.
func (s *idSearch) suspendedSteps() (ids []string) {
	for _, jobs := range s.jobs {
		for _, j := range jobs {
			if j.Suspended {
				ids = append(ids, j.Step)
			}
		}
	}
	slices.Sort(ids)
	return ids
}

// hasStepRetries is like hasBacklog. Without an instance it returns false, because no such job can be started then.
func (r *records) hasStepRetries(ctx context.Context, queues []string) (bool, error) {
	if r.began.IsZero() {
		return false, nil
	}
	var result job.ReportResult
	if err := r.callWithin(ctx, storeTimeout, jobstore.TaskStatus, job.Report{StepRetries: true, RetryQueues: queues}, &result); err != nil {
		return false, storeError{err}
	}
	return result.HasStepRetries, nil
}

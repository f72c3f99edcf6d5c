package publisher

import (
	"context"
	"time"

	"github.com/magne-actors/magne-actors/internal/queued"
)

// This file asks for the records of the jobs that are sent with magne.Job.RecordQueued.

// prepareRecords returns a description for each job that is to get a record, and nil for each other one. The slice is
// nil if no job gets one.
func (p *Publisher) prepareRecords(ctx context.Context, jobs ...BatchJob) []*queued.Job {
	wanted := queued.WantedIn(ctx)
	if wanted == nil {
		return nil
	}
	described := make([]*queued.Job, len(jobs))
	var withChosenID []*queued.Job
	for i, j := range jobs {
		if wanted.Has(j.Message.ID) {
			described[i] = queued.Describe(j.Queue, j.Message, dueTime(j.Options, time.Now()))
		}
		if wanted[j.Message.ID] {
			withChosenID = append(withChosenID, described[i])
		}
	}
	p.records.Prepare(ctx, withChosenID)
	return described
}

// record reports the jobs from prepareRecords that the broker has confirmed. Each receipt is nil or has its result.
func (p *Publisher) record(ctx context.Context, described []*queued.Job, receipts ...*Receipt) {
	var confirmed []*queued.Job
	for i, j := range described {
		if j != nil && receipts[i] != nil && receipts[i].outcome == Confirmed {
			confirmed = append(confirmed, j)
		}
	}
	if confirmed != nil {
		p.records.Record(ctx, confirmed)
	}
}

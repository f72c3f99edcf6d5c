package messages

import (
	"context"
	"errors"
	"time"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// This file ends the records whose messages a purge has not read: the broker or an earlier purge has deleted them.

const leftInStore = "waiting records and deferred jobs may be left in the job store"

// reportLag is about the longest time between the confirm of a job and the record that its sender asks for.
const reportLag = 300 * time.Millisecond

// noteEmptied notes that the broker has just deleted n messages.
func (p *purge) noteEmptied(n int) {
	p.Messages += n
	if n > 0 && p.inStore.HasWaiting {
		p.emptied = cutoffNow(p.records.ahead).plus(reportLag)
	}
}

// endRecords returns why the store may still have jobs of the queue. Call it before the pools resume.
func (p *purge) endRecords(ctx context.Context) error {
	if p.storeErr != nil || !p.inStore.HasRecords {
		return p.storeErr
	}
	if err := wait(ctx, time.Until(p.emptied.at)-p.emptied.ahead); err != nil {
		return err
	}
	e := jobrecord.Emptied{Queue: p.Name, Possible: p.emptied.at}
	counts, err := p.Counts(ctx, p.Name)
	consumersKeepJobs := p.consumed && (!p.paused || p.instances.unanswered() != nil)
	if !consumersKeepJobs {
		e.Certain = p.began.at
		e.StillEmpty = err == nil && counts.Ready == 0 || errors.Is(err, amqp.ErrNoQueue)
	}
	for p.records.ask(ctx, jobstore.TaskStatus, job.Report{Emptied: &e}).Changed > 0 {
		e.StillEmpty = false
	}
	return p.records.err
}

package messages

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/store"
)

// This file ends the records of the messages that the broker has deleted unread.

// reportLag is about the longest time between the confirm of a job and the record that its sender asks for.
const reportLag = 300 * time.Millisecond

// noteEmptied notes that the broker has just deleted n messages.
func (p *purge) noteEmptied(n int) {
	p.Messages += n
	if n > 0 && p.inStore.HasWaiting {
		p.emptied = cutoffNow(p.records.ahead)
	}
}

// endUnreadRecords returns why some of those records may be left. The other deleted messages must have been reported.
func (p *purge) endUnreadRecords(ctx context.Context) error {
	if p.emptied.at.IsZero() || !p.records.usable() {
		return nil
	}
	e := durable.Emptied{Queue: p.Name, Possible: p.emptied.plus(reportLag).at}
	consumersKeepJobs := p.consumed && (!p.paused || p.instances.anySilent())
	if !consumersKeepJobs {
		e.Certain = p.began.at
	}
	if err := wait(ctx, time.Until(e.Possible)-p.emptied.ahead); err != nil {
		return err
	}
	p.records.timeout = storeTimeout
	reply := job.ReportResult{Changed: 1}
	for reply.Changed > 0 {
		reply = p.records.ask(ctx, store.TaskStatus, job.Report{Emptied: &e})
	}
	switch {
	case !reply.Recorded:
		return errors.New("the messages were too many to read, and an instance is too old to find their records")
	case consumersKeepJobs && p.records.ask(ctx, store.TaskStatus, job.Report{Purging: p.Name}).HasWaiting:
		return fmt.Errorf("the pools of %s were not paused, so it is unknown which retries were deleted", display.Printable(p.Name))
	}
	return nil
}

package messages

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// This file reaches the jobs of Celery and Dramatiq that are due soon, and therefore wait in the instances.

// InInstance is DelayedMessage.In of such a job.
const InInstance = "an instance"

// rescheduleMargin is how long before its due time such a job can no longer be rescheduled. A scan does not hold
// it, so it could start while its copy is published.
const rescheduleMargin = 5 * time.Second

// scanInstances continues a scan with up to limit jobs of each instance.
func (s *DelayedScan) scanInstances(ctx context.Context, in *instances, limit int) error {
	results, err := in.askScheduled(ctx)
	switch {
	case errors.Is(err, fleet.ErrNobody), errors.Is(err, broker.ErrForbidden): // usual where no instance has joined a fleet
	case errors.Is(err, amqp.ErrLost):
		return storeError{err}.explained("the jobs that wait in the instances were not scanned")
	case err != nil:
		s.missInstances(err.Error())
	case in.unanswered() != nil:
		s.missInstances(in.unanswered().Error())
	}
	for member, result := range results {
		if len(result.Scheduled) == 0 || s.client.search.confirmedAll() {
			continue
		}
		err := s.scanPages(ctx, &backlog{instances: in, member: member, place: InInstance}, jobrecord.BacklogQuery{Queues: s.filter.Queues, After: s.from}, limit)
		if failure, ok := errors.AsType[storeError](err); ok {
			return exit.Failed(exit.CodeError, fmt.Errorf("the jobs that wait in an instance were not all scanned: %w", failure.error), "run the command again")
		} else if err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (s *DelayedScan) missInstances(cause string) {
	s.unreached = "Jobs of Celery or Dramatiq that are due within 5 minutes may be missing: " + cause + "."
	s.client.warn(s.unreached)
}

// warnOfScheduled says how many jobs of the purged queue still wait in the instances.
func (p *purge) warnOfScheduled(ctx context.Context) {
	results, _ := p.instances.askScheduled(ctx) // the purge has done its work in any case
	n := 0
	for _, r := range results {
		n += r.Scheduled[p.Name]
	}
	if n > 0 {
		p.warn(fmt.Sprintf("The instances still hold %s that will be due within 5 minutes. `magne-actors delayed cancel --queue %s` deletes the queue's delayed jobs.",
			display.Count(n, "job"), display.Printable(p.Name)))
	}
}

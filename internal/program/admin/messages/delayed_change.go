package messages

import (
	"context"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/store"
)

// maxListed is the maximum length of DelayedChange.Messages.
const maxListed = 100

// DelayedChange is the result of Client.Cancel and Client.Reschedule, and the JSON output of
// `delayed cancel` and `delayed reschedule`.
type DelayedChange struct {
	LookedAt    int              `json:"looked_at"`
	Matched     int              `json:"matched"`
	Cancelled   *int             `json:"cancelled,omitempty"`   // set by Cancel
	Rescheduled *int             `json:"rescheduled,omitempty"` // set by Reschedule
	Failed      int              `json:"failed"`                // left unchanged because the broker did not confirm the copy
	DryRun      bool             `json:"dry_run"`
	Messages    []DelayedMessage `json:"messages"` // the first matches, at most maxListed

	Kinds      KindCounts `json:"-"` // what Cancel deleted, or would delete in a dry run
	AlreadyDue int        `json:"-"` // skipped by Reschedule because they had the new time; not in LookedAt
}

func (c *DelayedChange) add(m *DelayedMessage) {
	if len(c.Messages) < maxListed {
		c.Messages = append(c.Messages, *m)
	}
}

// changeScan returns the scan for Cancel or Reschedule. Two passes count no message twice if the
// first pass removes its matches, or if the matches are recognized by id.
func changeScan(filter *DelayedFilter, dryRun bool) *DelayedScan {
	return &DelayedScan{filter: filter, headsFirst: !dryRun || len(filter.IDs) > 0}
}

// Cancel deletes the delayed messages that match filter, and cancels the records that wait for them. A dry
// run only counts them.
func (c *Client) Cancel(ctx context.Context, filter *DelayedFilter, dryRun bool) (*DelayedChange, error) {
	out := &DelayedChange{Cancelled: new(0), DryRun: dryRun, Messages: []DelayedMessage{}, Kinds: KindCounts{}}
	records := new(recordUpdater[job.DeletedJob])
	if !dryRun {
		byID := len(filter.IDs) > 0 && c.only == nil // the web UI selects messages, although it searches by id
		records = newRecordUpdater(ctx, c, store.TaskCancel, cancelRequests(byID))
	}
	s := changeScan(filter, dryRun)
	s.visit = func(t *amqp.Taking, d *broker.Delivery, m *DelayedMessage) error {
		out.add(m)
		if !dryRun {
			if err := t.Ack(d.Tag); err != nil {
				return err
			}
			*out.Cancelled++
			records.add(job.DeletedJob{ID: m.ID, Queue: m.Queue, Revision: revisionOf(d)})
		}
		out.Kinds[m.Kind]++
		return nil
	}
	err := s.run(ctx, c)
	if err := records.finish(c.ctx); err != nil && *out.Cancelled > 0 { //nolint:contextcheck // also after an interrupt
		c.warn(fmt.Sprintf("the messages are deleted, but the records of their jobs may still say waiting: %v; `magne-actors job cancel ID` corrects a record", err))
	}
	out.LookedAt = s.Seen
	out.Matched = s.Matched
	if err == nil {
		err = s.check()
	}
	return out, err
}

// Reschedule gives the delayed messages that match filter a new due time. A dry run only counts
// them. The result is nil if Reschedule could not connect for publishing.
func (c *Client) Reschedule(ctx context.Context, filter *DelayedFilter, due time.Time, dryRun bool) (*DelayedChange, error) {
	var mv *mover // nil in a dry run
	if !dryRun {
		var err error
		if mv, err = c.newMover(ctx, 0); err != nil {
			return nil, err
		}
		defer mv.close()
	}
	out := &DelayedChange{Rescheduled: new(0), DryRun: dryRun, Messages: []DelayedMessage{}}
	s := changeScan(filter, dryRun)
	s.finish = mv.finish
	s.visit = func(t *amqp.Taking, d *broker.Delivery, m *DelayedMessage) error {
		if m.Due != nil && m.Due.Equal(due) {
			out.AlreadyDue++ // for example a copy that this call has published
			return nil
		}
		p, err := dlq.Again(d, m.Queue)
		if err != nil {
			return exit.Failed(exit.CodeError, err, "cancel the message and publish it again")
		}
		out.add(m)
		if dryRun {
			return nil
		}
		delayqueue.Postpone(p, m.Queue, due, time.Now())
		mv.onConfirm = t.Ack
		return mv.publish(ctx, d.Tag, p)
	}
	err := s.run(ctx, c)
	if !dryRun {
		*out.Rescheduled = mv.confirmed
		out.Failed = mv.failed
	}
	out.LookedAt = s.Seen - out.AlreadyDue
	out.Matched = s.Matched - out.AlreadyDue
	if err == nil {
		err = s.check()
	}
	return out, err
}

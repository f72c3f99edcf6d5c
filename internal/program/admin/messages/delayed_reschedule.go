package messages

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// Reschedule gives the delayed messages that match filter, and their records, a new due time. It refuses the jobs that
// would expire before then. A dry run only counts them. The result is nil if Reschedule could not connect for publishing.
func (c *Client) Reschedule(ctx context.Context, filter *DelayedFilter, due time.Time, dryRun bool) (*DelayedChange, error) {
	out := &DelayedChange{Rescheduled: new(0), DryRun: dryRun, Messages: []DelayedMessage{}}
	unlock, err := c.lockDelayed(ctx)
	if err != nil {
		return out, err
	}
	defer unlock()
	r := &reschedule{due: due, result: out, records: new(records)}
	if len(filter.IDs) > 0 || c.only != nil {
		r.moved = map[string]bool{}
	}
	if !dryRun {
		if r.mover, err = c.newMover(ctx, 0); err != nil {
			return nil, err
		}
		defer r.mover.close()
		r.records = c.openRecords(ctx)
	}
	s := changeScan(filter, r.records, dryRun)
	s.newTime = dueForRecords(due, time.Now(), r.records.ahead)
	s.finish = r.mover.finish
	s.skipsObsolete = true
	s.visit = func(remove removeFunc, d *broker.Delivery, m *DelayedMessage) error {
		return r.visit(ctx, remove, d, m)
	}
	r.records.report(func(all []jobrecord.Message) {
		r.records.ask(c.ctx, jobstore.TaskCancel, job.Report{Rescheduled: all, Due: s.newTime})
	})
	r.began = cutoffNow(r.records.ahead)
	err = s.change(ctx, c, r.began)
	if !dryRun {
		*out.Rescheduled += r.mover.confirmed
		out.Failed = r.mover.failed
	}
	const oldTime = "the jobs are rescheduled, but their records may still show the old time"
	if failure := r.records.close(c.ctx); isStalled(failure) && s.Matched > 0 { //nolint:contextcheck // also after an interrupt
		err = cmp.Or(err, storeError{failure}.explained(oldTime))
	} else if failure != nil && *out.Rescheduled > 0 {
		c.warn(oldTime + ": " + failure.Error())
	}
	out.LookedAt = s.Seen - out.AlreadyDue
	out.Matched = s.Matched - out.AlreadyDue
	out.Obsolete = s.obsolete
	return out, cmp.Or(err, r.refusal(), s.check())
}

// reschedule is the state of one call of Client.Reschedule.
type reschedule struct {
	due     time.Time
	result  *DelayedChange
	mover   *mover // nil in a dry run
	records *records
	began   cutoff
	moved   map[string]bool // the ids so far; nil in a bulk change, whose scan skips all new messages

	imminent int       // the jobs that wait in an instance, and are due too soon to be moved
	expires  time.Time // the earliest expiry time of the jobs in result.Expiring
	expiring string    // the id of that job
}

func (r *reschedule) visit(ctx context.Context, remove removeFunc, d *broker.Delivery, m *DelayedMessage) error {
	if r.leaves(d, m) {
		return nil
	}
	var p *broker.Publication
	if m.In != InStep {
		var err error
		if p, err = dlq.Again(d, m.Queue); err != nil {
			return exit.Failed(exit.CodeError, err, "cancel the message and publish it again")
		}
	}
	r.result.add(m)
	if r.moved != nil {
		r.moved[m.ID] = true
	}
	switch {
	case m.State == jobrecord.StateCancelled:
		r.result.StillCancelled++
	case r.hasExpired(dlq.Expires(d)):
		r.result.Expired++
	case m.Kind == KindDeferred:
		r.result.Deferred++
	}
	switch {
	case r.mover == nil:
		return nil
	case m.In == InStep:
		return remove(d.Tag, func() { *r.result.Rescheduled++ })
	}
	dlq.SetETA(p, r.due)
	delayqueue.Postpone(p, m.Queue, r.due, time.Now())
	r.mover.onConfirm = r.records.afterConfirm(remove, d.Tag, r.records.describe(d, m.Queue))
	return r.mover.publish(ctx, d.Tag, p)
}

// leaves reports whether a message keeps its time, and then counts it.
func (r *reschedule) leaves(d *broker.Delivery, m *DelayedMessage) bool {
	expires := dlq.Expires(d)
	switch {
	case m.In == InStep: // it has started, and moving it again finishes an interrupted command
		return false
	case m.Due != nil && m.Due.Equal(r.due):
		r.result.AlreadyDue++        // for example a copy that this call has published
		r.records.add(m.describe(d)) // an interrupted command may have left the old time in its record
	case r.moved[m.ID] && m.Kind == KindRetry && r.began.precedes(delayqueue.Entered(d)): // it has failed again, and keeps its backoff
		r.result.AlreadyDue++
	case m.In == InInstance && time.Until(*m.Due) < rescheduleMargin:
		r.imminent++
	case !expires.IsZero() && !r.due.Before(expires) && !r.hasExpired(expires):
		r.result.Expiring++
		if r.expires.IsZero() || expires.Before(r.expires) {
			r.expires = expires
			r.expiring = m.ID
		}
	default:
		return false
	}
	return true
}

// hasExpired reports whether an expiry time had passed when the command began. No new time lets such a job run, but
// moving a retry makes it a dead letter sooner, which can be replayed.
func (r *reschedule) hasExpired(expires time.Time) bool {
	return !expires.IsZero() && expires.Before(r.began.at)
}

// refusal returns the error for the selected jobs that were not moved, or nil.
func (r *reschedule) refusal() error {
	out := r.result
	switch {
	case out.Expiring > 0:
		err := fmt.Errorf("did not reschedule %s that would expire before the new time: job %s expires at %s",
			display.Count(out.Expiring, "job"), display.Printable(r.expiring), r.expires.UTC().Format(time.RFC3339))
		return exit.Failed(exit.CodeError, err, "choose an earlier time, or send the job again with a later expiry")
	case r.imminent > 0:
		err := fmt.Errorf("did not reschedule %s that will be due within %v", display.Count(r.imminent, "job"), rescheduleMargin)
		return exit.Failed(exit.CodeError, err, "such a job runs at its old time")
	}
	return nil
}

// Notes returns a sentence for each kind of job that does not simply start at its new time.
func (c *DelayedChange) Notes() (notes []string) {
	add := func(n int, one, several string) {
		if n > 0 {
			notes = append(notes, fmt.Sprint(n, " ", display.Plural(n, one, several)))
		}
	}
	add(c.Deferred, "job waits for a limit, and starts only when that allows it", "jobs wait for a limit, and start only when that allows it")
	add(c.StillCancelled, "job is cancelled, and does not run", "jobs are cancelled, and do not run")
	add(c.Expired, "job has already expired, and does not run", "jobs have already expired, and do not run")
	add(c.Obsolete, "other message with the same id will not run, and keeps its time", "other messages with the same id will not run, and keep their times")
	add(c.StepRetries, "durable job still waits to retry a step; `job cancel ID` cancels it", "durable jobs still wait to retry a step; `job cancel ID` cancels each")
	return notes
}

// dueForRecords returns the database's present if due has passed by either clock. The store compares it with the
// job's last start, to tell whether the job has run since.
func dueForRecords(due, now time.Time, ahead time.Duration) time.Time {
	present := now.Add(ahead)
	if due.After(now) && due.After(present) {
		return due
	}
	return present
}

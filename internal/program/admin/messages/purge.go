package messages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/program/admin/topology"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/store"
)

// longestDeferral is the longest time for which fair queuing defers a task. The delay queues for
// longer times, which may hold very many messages, need not be read for a purge.
const longestDeferral = 10 * time.Minute

// PurgeResult is the result of Purge, and the JSON output of `queue purge` and `queue delete` for
// one queue.
type PurgeResult struct {
	Name     string `json:"name"`
	Messages int    `json:"messages"`           // ready messages that were deleted
	Deferred int    `json:"deferred,omitempty"` // deferred messages that were deleted from the delay queues and the job store
}

// alwaysRead is the length up to which a purge reads the messages of a queue with records. A longer queue is
// read only if one of its records is waiting, because the broker deletes it much faster.
const alwaysRead = 20_000

// readWhileConsumed limits the reading of a queue whose consumers keep starting the jobs that are to be purged.
const readWhileConsumed = 2 * time.Second

// A purge repeats its passes, because deferred jobs move between the queue, the pools, the delay queues and the store.
const (
	maxPasses = 8
	// betweenPasses lets the messages arrive that are on their way. A pool that is not paused needs
	// betweenUnpausedPasses to move its waiting jobs to the store.
	betweenPasses         = 300 * time.Millisecond
	betweenUnpausedPasses = 1500 * time.Millisecond
)

// Purge empties a queue and its backlog in the job store, and ends the records that wait for those messages. If
// withDeferred is set, it also deletes the jobs that a limit or fair queuing has moved to the delay queues. The
// result is nil if nothing was deleted because of an error.
func (c *Client) Purge(ctx context.Context, name string, withDeferred bool) (out *PurgeResult, err error) {
	p := c.newPurge(ctx, name)
	defer func() { p.close(ctx, out) }()
	paused := false
	if (withDeferred || p.inStore.HasRecords) && p.isConsumed(ctx) {
		var resume func()
		paused, resume = p.instances.pause(ctx, name)
		defer resume()
	}
	n, err := p.dropReady(ctx)
	if err != nil && n == 0 {
		return nil, err
	}
	out = &PurgeResult{Name: name, Messages: n}
	if err != nil {
		return out, err
	}
	if err := cmp.Or(p.repeatPasses(ctx, out, withDeferred, paused), ctx.Err()); err != nil {
		return out, exit.Failed(exit.CodeError, fmt.Errorf("deferred messages may be left: %w", err),
			"run the command again; a longer --timeout helps if there are very many")
	}
	if !paused && p.isConsumed(ctx) { // the pools of Celery and Dramatiq do not pause
		p.warnOfScheduled(ctx)
	}
	if p.storeErr != nil {
		return out, c.warnIfStopped(storeError{p.storeErr}.explained("jobs that wait for a limit may be left in the job store"))
	}
	if out.Messages+out.Deferred > 0 && p.isConsumed(ctx) {
		c.warn(fmt.Sprintf("The consumers of %s keep the jobs that they have prefetched. To remove those too, pause the pool and purge again.", display.Printable(name)))
	}
	return out, nil
}

// purge is the state of one call of Client.Purge or Client.Delete.
type purge struct {
	*Client
	queue     string
	records   *records
	instances *instances
	inStore   job.ReportResult
	unread    error // why messages were deleted without being reported
	storeErr  error // why jobs may be left in the store
}

func (c *Client) newPurge(ctx context.Context, name string) *purge {
	p := &purge{Client: c, queue: name, records: new(records), instances: &instances{dialer: c.opts.Dialer}}
	if !strings.HasPrefix(name, "magne.v1.") { // the runtime's own queues have no records
		p.records = c.openRecords(ctx, stateTimeout)
	}
	p.inStore = p.records.ask(ctx, store.TaskStatus, job.Report{Purging: name})
	if p.inStore.HasRecords {
		p.reportRecords(ctx)
	}
	return p
}

// reportRecords begins to report the deleted messages to the store, unless that has begun.
func (p *purge) reportRecords(ctx context.Context) {
	if p.records.changed == nil {
		p.records.timeout = storeTimeout
		p.records.report(jobsPerBatch, func(all []durable.Message) {
			p.records.ask(context.WithoutCancel(ctx), store.TaskCancel, job.Report{Purged: all}) // also after an interrupt
		})
	}
}

func (p *purge) close(ctx context.Context, out *PurgeResult) {
	p.instances.close(ctx)
	problem := cmp.Or(p.records.close(ctx), p.unread)
	if problem != nil && out != nil && out.Messages+out.Deferred > 0 {
		p.warn(fmt.Sprintf("the records of the deleted jobs may still say waiting: %v; `magne-actors job cancel ID` corrects a record", problem))
	}
}

func (p *purge) isConsumed(ctx context.Context) bool {
	counts, err := p.admin.Queue(ctx, p.queue)
	return err == nil && counts.Consumers > 0
}

// repeatPasses deletes deferred jobs until it finds none, and adds them to out.
func (p *purge) repeatPasses(ctx context.Context, out *PurgeResult, withDeferred, paused bool) (err error) {
	for pass := range maxPasses {
		n := 0
		if withDeferred {
			n, err = p.dropDeferred(ctx)
		}
		n += p.dropStored(ctx)
		out.Deferred += n
		justPaused := paused && pass == 0 // the pools may still be deferring their last jobs
		done := n == 0 && !justPaused
		if err == nil && (pass > 0 || !done) { // other deferred messages may have become due meanwhile
			n, err = p.dropReady(ctx)
			out.Messages += n
		}
		if err != nil || done {
			return err
		}
		wait := betweenPasses
		if p.isConsumed(ctx) {
			wait = betweenUnpausedPasses
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	p.warn(fmt.Sprintf("New jobs for %s keep arriving and being deferred. Stop their sender, and purge again.", display.Printable(p.queue)))
	return nil
}

// dropReady deletes the messages in the queue. The broker deletes those that there is no time to read.
func (p *purge) dropReady(ctx context.Context) (dropped int, err error) {
	limit := p.readingTime(ctx)
	if limit <= 0 {
		return p.admin.Purge(ctx, p.queue)
	}
	reading, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	_, err = p.scan(reading, p.queue, func(t *amqp.Taking, d *broker.Delivery, _ *dlq.Letter) error {
		dropped++
		return p.drop(t, d)
	}, nil)
	if err == nil {
		return dropped, nil
	}
	p.unread = fmt.Errorf("only %s could be read first: %w", display.Count(dropped, "message"), err)
	rest, err := p.admin.Purge(ctx, p.queue)
	return dropped + rest, err
}

// readingTime returns how long the purge may read the messages, or 0.
func (p *purge) readingTime(ctx context.Context) time.Duration {
	if !p.inStore.HasRecords {
		return 0
	}
	limit := MaxTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = time.Until(deadline) / 2
	}
	switch counts, err := p.admin.Queue(ctx, p.queue); {
	case err != nil, counts.Ready > alwaysRead && !p.inStore.HasWaiting:
		return 0
	case counts.Consumers > 0 && counts.Ready > jobsPerBatch:
		return min(limit, readWhileConsumed)
	}
	return limit
}

func (p *purge) drop(t *amqp.Taking, d *broker.Delivery) error {
	err := t.Ack(d.Tag)
	if err == nil {
		p.records.add(p.records.describe(d, p.queue))
	}
	return err
}

// dropDeferred removes the deferred messages of a queue from the delay queues, in the order in
// which a message passes through them.
func (p *purge) dropDeferred(ctx context.Context) (dropped int, err error) {
	drop := func(t *amqp.Taking, d *broker.Delivery, l *dlq.Letter) error {
		if m, ok := readDelayed(d, l); !ok || m.Queue != p.queue || m.Kind != KindDeferred {
			return nil
		}
		dropped++
		return p.drop(t, d)
	}
	levels, err := topology.DelayLevels(ctx, p.admin)
	if err != nil {
		return 0, err
	}
	for level := levels - 1; level >= 0; level-- {
		for digit := 15; digit > 0; digit-- {
			if delayqueue.Wait(level, digit) > longestDeferral {
				continue
			}
			name := delayqueue.DelayQueue(level, digit)
			counts, err := p.admin.Queue(ctx, name)
			if errors.Is(err, broker.ErrDenied) {
				return dropped, nil // this user may not access the delay queues
			}
			if errors.Is(err, amqp.ErrNoQueue) {
				continue
			}
			if err == nil && counts.Ready > 0 {
				var s Scan
				if s, err = p.scan(ctx, name, drop, nil); err == nil && s.Shared {
					err = s.Incomplete()
				}
			}
			if err != nil {
				return dropped, err
			}
		}
	}
	return dropped, nil
}

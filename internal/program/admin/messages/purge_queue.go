package messages

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/program/admin/topology"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// This file deletes the messages of a purge from the broker.

const (
	// alwaysRead is the length up to which a purge reads the messages of a queue with records. The broker deletes a
	// longer queue much faster, so that is read only if one of its records is waiting, and if no pool would be paused just for that.
	alwaysRead = 20_000

	// readWhileConsumed is the length up to which a purge reads a queue whose pools it could not pause. For each
	// message that they take meanwhile, it would read one that has been sent later.
	readWhileConsumed = jobsPerBatch

	// longestDeferral is the longest time for which fair queuing defers a task. The delay queues for
	// longer times, which may hold very many messages, need not be read for a purge.
	longestDeferral = 10 * time.Minute
)

// needsReading reports whether a purge reads the ready messages, in order to end their records.
func needsReading(ready int, consumed bool, inStore job.ReportResult) bool {
	onlyPausedToRead := consumed && inStore.Unlimited
	return inStore.HasRecords && (ready <= alwaysRead || inStore.HasWaiting && !onlyPausedToRead)
}

// dropUnread lets the broker delete all ready messages.
func (p *purge) dropUnread(ctx context.Context) error {
	n, err := p.admin.Purge(ctx, p.Name)
	p.noteEmptied(n)
	p.left = 0
	return err
}

// measure sets p.length, if any message is to be read.
func (p *purge) measure(ctx context.Context) error {
	if p.left == 0 && !p.awaitsReturns() {
		return nil
	}
	counts, err := p.admin.Queue(ctx, p.Name)
	p.length = counts.Ready
	return err
}

// dropReady deletes the messages that were ready at the beginning, and those that the paused pools have returned.
// Both are at the head of the queue. Their number is only an upper limit, because other clients may take some, so a
// timestamp can still show that a message is new.
func (p *purge) dropReady(ctx context.Context) error {
	if p.inStore.HasRecords {
		p.reportRecords(ctx)
	}
	if p.length == 0 {
		return nil
	}
	limit := MaxTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = time.Until(deadline) / 2
	}
	reading, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	older := p.skipping(p.began.precedesSend)
	older.opts.Limit = p.length
	_, err := older.scan(reading, p.Name, func(t *amqp.Taking, d *broker.Delivery, _ *dlq.Letter) error {
		switch {
		case p.awaitsReturns() && wasDelivered(d): // it was at a pool, and so is not in the count
		case p.left == 0:
			return errEnough
		default:
			p.left--
		}
		p.Messages++
		return p.drop(t, d)
	}, nil)
	if err != nil {
		return p.dropRest(ctx, err)
	}
	return nil
}

// wasDelivered reports whether a message, or the one that it is a copy of, has been delivered before.
func wasDelivered(d *broker.Delivery) bool {
	return d.Redelivered || d.Headers[broker.HeaderReturns] != nil
}

// dropRest lets the broker delete the messages that could not be read, unless new ones have arrived behind them.
func (p *purge) dropRest(ctx context.Context, cause error) error {
	cause = fmt.Errorf("only %s could be read first: %w", display.Count(p.Messages, "message"), cause)
	counts, err := p.admin.Queue(ctx, p.Name)
	if err != nil {
		return err
	}
	if counts.Ready > p.left {
		return exit.Failed(exit.CodeError, fmt.Errorf("messages are left in %s, because new jobs have arrived behind them: %w", display.Printable(p.Name), cause),
			"stop the senders and run the command again; a longer --timeout helps if there are very many")
	}
	return p.dropUnread(ctx)
}

func (p *purge) drop(t *amqp.Taking, d *broker.Delivery) error {
	err := t.Ack(d.Tag)
	if err == nil && p.inStore.HasRecords {
		p.records.add(p.records.describe(d, p.Name))
	}
	return err
}

// dropReturned deletes the deferred jobs that have returned to the queue during the purge.
func (p *purge) dropReturned(ctx context.Context) error {
	_, err := p.skipping(p.lastArrival.precedesDelay).scan(ctx, p.Name, func(t *amqp.Taking, d *broker.Delivery, _ *dlq.Letter) error {
		if !delayqueue.Deferred(d.Headers) {
			t.Pass(d.Tag)
			return nil
		}
		p.Messages++
		return p.drop(t, d)
	}, nil)
	return err
}

// dropDelayed removes the deferred messages of a queue from the delay queues, in the order in
// which a message passes through them.
func (p *purge) dropDelayed(ctx context.Context) (dropped int, err error) {
	if !p.withDeferred {
		return 0, nil
	}
	drop := func(t *amqp.Taking, d *broker.Delivery, l *dlq.Letter) error {
		if m, ok := readDelayed(d, l); !ok || m.Queue != p.Name || m.Kind != KindDeferred {
			return nil
		}
		dropped++
		return p.drop(t, d)
	}
	levels, err := topology.DelayLevels(ctx, p.admin)
	if err != nil {
		return 0, err
	}
	older := p.skipping(p.lastArrival.precedesDelay)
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
				if s, err = older.scan(ctx, name, drop, nil); err == nil && s.Shared {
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

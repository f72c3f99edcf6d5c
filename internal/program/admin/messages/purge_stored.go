package messages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/durable"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// HasManyRecords reports whether the removal of the queues' jobs may have to end very many records.
func (c *Client) HasManyRecords(ctx context.Context, queues []string) bool {
	r := c.openRecords(ctx, stateTimeout)
	defer func() { _ = r.close(ctx) }() // Purge and Delete report a store that fails
	return r.usable() && slices.ContainsFunc(queues, func(queue string) bool {
		stored, _ := r.hasBacklog(ctx, queue)
		counts, _ := c.admin.Queue(ctx, queue)
		return stored != nil && *stored || counts.Ready > jobsPerBatch
	})
}

// dropStored deletes the queue's jobs that wait in the job store. If the store fails, it sets p.storeErr, so that
// the purge still does its work on the broker.
func (p *purge) dropStored(ctx context.Context) (dropped int) {
	if p.storeErr != nil || !mayHaveRecords(p.Name) {
		return 0
	}
	var b *backlog
	b, p.storeErr = p.openBacklog(ctx, p.records, p.instances, p.Name)
	query := durable.BacklogQuery{Queues: []string{p.Name}, After: durable.ArrivedBy(p.lastArrival.at), Omit: durable.OmitMessage}
	for page, err := range b.pages(ctx, query) {
		p.reportRecords(ctx)
		for i := 0; err == nil && i < len(page.jobs); i++ {
			d := page.delivery(i)
			err = page.remove(d.Tag, func() {
				dropped++
				p.records.add(page.describe(d, p.Name))
			})
		}
		if err == nil {
			err = page.commit(ctx)
		}
		if err != nil {
			p.storeErr = err
			break
		}
	}
	return dropped
}

// Delete deletes queues like amqp.Admin.Delete, and then their jobs that wait in the job store. A pool declares its
// queue again, and the jobs that it then receives stay. Delete handles errors like Purge.
func (c *Client) Delete(ctx context.Context, queues []string, ifUnused, ifEmpty bool) ([]PurgeResult, error) {
	return c.removeFrom(ctx, queues, func(p *purge) error { return p.deleteQueue(ctx, ifUnused, ifEmpty) }, func(all []*purge) (err error) {
		for _, p := range all {
			err = cmp.Or(err, p.deleteBacklog(ctx, ifEmpty))
		}
		return err
	})
}

func (p *purge) deleteQueue(ctx context.Context, ifUnused, ifEmpty bool) error {
	if ifEmpty {
		if stored, _ := p.records.hasBacklog(ctx, p.Name); stored != nil && *stored { // deleteBacklog reports a failure
			return exit.Failed(exit.CodeError, fmt.Errorf("the queue %s is not empty: jobs wait for a limit in the job store", display.Printable(p.Name)),
				"`magne-actors delayed list --kind deferred` shows them")
		}
	}
	p.consumed = p.inStore.HasWaiting && p.isConsumed(ctx)
	p.began = cutoffNow(p.records.ahead)
	p.lastArrival = p.began
	n, err := p.admin.Delete(ctx, p.Name, ifUnused, ifEmpty)
	p.noteEmptied(n)
	return err
}

func (p *purge) deleteBacklog(ctx context.Context, ifEmpty bool) error {
	if !ifEmpty {
		p.Deferred = p.dropStored(ctx)
	} else if mayHaveRecords(p.Name) {
		_, p.storeErr = p.openBacklog(ctx, p.records, p.instances, p.Name)
	}
	if p.storeErr == nil {
		return nil
	}
	err := fmt.Errorf("the queue is deleted, but jobs that wait for a limit may be left in the job store: %w", cmp.Or(ctx.Err(), p.storeErr))
	advice := "while an instance runs, `magne-actors delayed cancel --kind deferred --queue " + display.Printable(p.Name) + "` deletes them"
	if errors.Is(err, errNoInstance) { // that is the usual time to delete a queue
		p.warn(err.Error() + "; " + advice)
		return nil
	}
	return exit.Failed(exit.CodeError, err, "%s", advice)
}

package messages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// HasBacklog reports whether jobs of one of the queues are known to wait in the job store.
func (c *Client) HasBacklog(ctx context.Context, queues []string) bool {
	r := c.openRecords(ctx, stateTimeout)
	defer func() { _ = r.close(ctx) }() // Purge and Delete report a store that fails
	return r.usable() && slices.ContainsFunc(queues, func(queue string) bool {
		stored, _ := r.hasBacklog(ctx, queue)
		return stored != nil && *stored
	})
}

// dropStored deletes the queue's jobs that wait in the job store. If the store fails, it sets p.storeErr, so that
// the purge still does its work on the broker.
func (p *purge) dropStored(ctx context.Context) (dropped int) {
	if p.storeErr != nil {
		return 0
	}
	var b *backlog
	b, p.storeErr = p.openBacklog(ctx, p.records, p.instances, p.queue)
	for page, err := range b.pages(ctx, &DelayedFilter{Queues: []string{p.queue}}) {
		p.reportRecords(ctx)
		for i := 0; err == nil && i < len(page.jobs); i++ {
			d := page.delivery(i)
			err = page.remove(d.Tag, func() {
				dropped++
				p.records.add(p.records.describe(d, p.queue))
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

// Delete deletes a queue like amqp.Admin.Delete, and then its jobs that wait in the job store.
func (c *Client) Delete(ctx context.Context, name string, ifUnused, ifEmpty bool) (out *PurgeResult, err error) {
	p := c.newPurge(ctx, name)
	defer func() { p.close(ctx, out) }()
	if ifEmpty {
		if stored, _ := p.records.hasBacklog(ctx, name); stored != nil && *stored { // a failure is reported below
			return nil, exit.Failed(exit.CodeError, fmt.Errorf("the queue %s is not empty: jobs wait for a limit in the job store", display.Printable(name)),
				"`magne-actors delayed list --kind deferred` shows them")
		}
	}
	n, err := c.admin.Delete(ctx, name, ifUnused, ifEmpty)
	if err != nil {
		return nil, err
	}
	out = &PurgeResult{Name: name, Messages: n}
	if ifEmpty {
		_, p.storeErr = p.openBacklog(ctx, p.records, p.instances, name)
	} else {
		out.Deferred = p.dropStored(ctx)
	}
	if p.storeErr == nil {
		return out, nil
	}
	err = fmt.Errorf("the queue is deleted, but jobs that wait for a limit may be left in the job store: %w", cmp.Or(ctx.Err(), p.storeErr))
	advice := "while an instance runs, `magne-actors delayed cancel --kind deferred --queue " + display.Printable(name) + "` deletes them"
	if errors.Is(err, errNoInstance) { // that is the usual time to delete a queue
		c.warn(err.Error() + "; " + advice)
		return out, nil
	}
	return out, exit.Failed(exit.CodeError, err, "%s", advice)
}

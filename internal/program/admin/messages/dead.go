package messages

import (
	"context"
	"fmt"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/dlq"
)

// The title and the status line of a scan's progress.
const (
	scanTitle     = "scanning"
	matchedFormat = "%d match"
)

// DeadQueue identifies a dead-letter queue.
type DeadQueue struct {
	Pool string // the pool that it belongs to; empty if unknown
	Work string // the queue that its messages came from; empty if unknown
	Name string
}

// ListDead calls see for each dead letter that matches filter, and leaves all messages in the
// queue. The returned Scan says whether it read all of them.
func (c *Client) ListDead(ctx context.Context, queue string, filter *dlq.Filter, see func(*broker.Delivery, *dlq.Letter)) (Scan, error) {
	c.searchFor(filter.IDs)
	s, err := c.scan(ctx, queue, func(t *amqp.Taking, d *broker.Delivery, l *dlq.Letter) error {
		if filter.Match(l) {
			see(d, l)
		}
		t.Pass(d.Tag)
		return nil
	}, nil)
	if s.Limited && err == nil {
		c.warn(fmt.Sprintf("scanned only the first %d of %d messages in %s: raise --limit to scan more", s.Seen, s.Ready, display.Printable(queue)))
	}
	return s, err
}

// DropOptions configure Client.Drop.
type DropOptions struct {
	DryRun bool // only count the messages
	// Confirm, if set, is called after the scan if any message matched. If it returns an error,
	// nothing is deleted. The matching messages stay in memory until it returns.
	Confirm func(matched, ready int) error
}

// DropResult is the result of Client.Drop, and the JSON output of `dlq drop`.
type DropResult struct {
	Queue    string `json:"queue"`
	Ready    int    `json:"ready"` // messages in the queue at the start
	LookedAt int    `json:"looked_at"`
	Dropped  int    `json:"dropped"` // in a dry run, the number that would be deleted
	DryRun   bool   `json:"dry_run"`
}

// Drop deletes the dead letters that match filter.
func (c *Client) Drop(ctx context.Context, queue string, filter *dlq.Filter, o DropOptions) (DropResult, error) {
	out := DropResult{Queue: queue, DryRun: o.DryRun}
	var held []uint64 // delivery tags of the matches that wait for Confirm
	ack := func(t *amqp.Taking, tag uint64) error {
		err := t.Ack(tag)
		if err == nil {
			out.Dropped++
		}
		return err
	}
	c.searchFor(filter.IDs)
	began := cutoffNow(0)
	if o.Confirm != nil && !o.DryRun {
		if err := c.resetDeliveryCounts(ctx, queue); err != nil {
			return out, err
		}
	}
	progress := c.progress(scanTitle)
	s, err := c.skipping(began.precedesFailure).scan(ctx, queue, func(t *amqp.Taking, d *broker.Delivery, l *dlq.Letter) error {
		out.LookedAt++
		defer func() { progress.Show(out.LookedAt, t.Ready, matchedFormat, out.Dropped+len(held)) }()
		switch {
		case !filter.Match(l):
			t.Pass(d.Tag)
		case o.DryRun:
			t.Pass(d.Tag)
			out.Dropped++
		case o.Confirm == nil: // ack now: holding all matches until the end could exhaust memory
			return ack(t, d.Tag)
		default:
			held = append(held, d.Tag)
		}
		return nil
	}, func(t *amqp.Taking, err error) error {
		progress.End()
		if err == nil && len(held) > 0 {
			err = o.Confirm(len(held), t.Ready)
		}
		for _, tag := range held {
			if err == nil {
				err = ack(t, tag)
			}
		}
		return err
	})
	out.Ready = s.Ready
	out.LookedAt = s.Seen
	if err == nil {
		err = s.check(filter, out.Dropped)
	}
	return out, err
}

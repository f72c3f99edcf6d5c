package messages

import (
	"context"
	"fmt"
	"slices"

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

// ListDead calls see for each dead letter that matches filter, and leaves all messages in the queue. For an id, the
// dead letters of its job come first, and those of other jobs are marked as obsolete. The returned Scan says whether
// it read all messages.
func (c *Client) ListDead(ctx context.Context, queue string, filter *dlq.Filter, see func(*broker.Delivery, *dlq.Letter)) (Scan, error) {
	scan := &deadScan{queue: queue, filter: filter}
	scan.choose = func(all []*idLetters, _ bool) (chosen []*deadLetter, _ error) {
		for _, g := range all {
			slices.Reverse(g.own) // the status has the latest error
			chosen = append(append(chosen, g.own...), g.other...)
		}
		return chosen, nil
	}
	scan.visit = func(t *amqp.Taking, l *deadLetter) error {
		see(l.Delivery, l.letter)
		t.Pass(l.Tag)
		return nil
	}
	s, err := scan.run(ctx, c)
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

	Obsolete int `json:"obsolete,omitempty"` // those in Dropped whose id now means another job; counted only for ids
	Others   int `json:"others,omitempty"`   // dead letters that stay, although they have a selected id
}

// Drop deletes the dead letters that match filter. An id selects those of its job, or the others if that has none.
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
	began := cutoffNow(0)
	if o.Confirm != nil && !o.DryRun {
		if err := c.resetDeliveryCounts(ctx, queue); err != nil {
			return out, err
		}
	}
	progress := c.progress(scanTitle)
	scan := &deadScan{queue: queue, filter: filter, removes: !o.DryRun}
	scan.show = func(seen, ready int) { progress.Show(seen, ready, matchedFormat, out.Dropped+len(held)) }
	scan.choose = scan.chooseKnown
	scan.visit = func(t *amqp.Taking, l *deadLetter) error {
		if l.letter.Obsolete {
			out.Obsolete++
		}
		switch {
		case o.DryRun:
			t.Pass(l.Tag)
			out.Dropped++
		case o.Confirm == nil: // ack now: holding all matches until the end could exhaust memory
			return ack(t, l.Tag)
		default:
			held = append(held, l.Tag)
		}
		return nil
	}
	scan.finish = func(t *amqp.Taking, err error) error {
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
	}
	s, err := scan.run(ctx, c.skipping(began.precedesFailure))
	out.Obsolete = min(out.Obsolete, out.Dropped)
	out.Others = scan.others
	out.Ready = s.Ready
	out.LookedAt = s.Seen
	if err == nil {
		err = s.check(filter, out.Dropped)
	}
	return out, err
}

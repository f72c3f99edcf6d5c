package messages

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// EditableText returns the dead letter that an id means as JSON for a text editor. It fails if the id may mean
// different jobs.
func (c *Client) EditableText(ctx context.Context, queue, id string) ([]byte, error) {
	var text []byte
	scan := &deadScan{queue: queue, filter: &dlq.Filter{IDs: []string{id}}}
	scan.choose = func(all []*idLetters, _ bool) ([]*deadLetter, error) {
		meant := all[0].meant()
		if len(meant) > 1 && (!areOneJob(meant) || meant[0].relation == jobrecord.Unrecorded) {
			return nil, all[0].ambiguous(scan.records)
		}
		return meant[max(len(meant)-1, 0):], nil
	}
	scan.visit = func(_ *amqp.Taking, l *deadLetter) (err error) {
		if l.letter.Unreadable {
			return fmt.Errorf("message %q: %w", id, dlq.ErrUnreadable)
		}
		if l.letter.Obsolete {
			c.warn(fmt.Sprintf("the id %s now means another job, so only `dlq replay --force` runs this dead letter", display.Printable(l.letter.ID)))
		}
		text, err = editableText(l.Delivery)
		return err
	}
	s, err := scan.run(ctx, c)
	if err == nil && text == nil {
		return nil, s.NotFound()
	}
	return text, err
}

// editableText encodes a dead letter without the headers that republishing changes, so that a scan
// between two calls does not change the text.
func editableText(d *broker.Delivery) ([]byte, error) {
	stable := *d
	stable.Properties = d.Republication().Properties
	delete(stable.Headers, broker.HeaderRoute)
	text, err := dlq.EncodeText(&stable)
	return display.Escaped(text), err
}

// Replace publishes d to the dead-letter queue and then deletes the dead letter with this id whose EditableText is
// still old. It does nothing if there is none. It also deletes the other dead letters of that job, because a replay
// could otherwise run the job without the edit.
func (c *Client) Replace(ctx context.Context, queue, id string, old []byte, d *broker.Delivery) error {
	p, err := dlq.Copy(d, queue)
	if err != nil {
		return err
	}
	m, err := c.newMover(ctx, 0)
	if err != nil {
		return err
	}
	defer m.close()
	var replaced []*deadLetter
	scan := &deadScan{queue: queue, filter: &dlq.Filter{IDs: []string{id}}, removes: true, readsAll: true, finish: m.finish}
	scan.choose = func(all []*idLetters, _ bool) ([]*deadLetter, error) {
		replaced = all[0].replacedByEdit(old)
		return replaced, nil
	}
	scan.visit = func(t *amqp.Taking, l *deadLetter) error {
		if l != replaced[0] {
			return nil // it is acked together with the first
		}
		m.onConfirm = func(uint64) (err error) {
			for _, l := range replaced {
				err = cmp.Or(err, t.Ack(l.Tag))
			}
			return err
		}
		return m.publish(ctx, l.Tag, p)
	}
	if _, err = scan.run(ctx, c); err == nil && replaced == nil {
		return exit.Failed(exit.CodeError, fmt.Errorf("dead letter %q in %s was changed or removed while you edited it", id, display.Printable(queue)), "your edit was not applied; another client may be holding the message")
	}
	return err
}

// replacedByEdit returns the dead letter whose text was edited, followed by the other dead letters of the same job.
func (g *idLetters) replacedByEdit(old []byte) []*deadLetter {
	all := slices.Concat(g.own, g.other)
	i := slices.IndexFunc(all, func(l *deadLetter) bool {
		text, err := editableText(l.Delivery)
		return err == nil && bytes.Equal(text, old)
	})
	if i < 0 {
		return nil
	}
	replaced := []*deadLetter{all[i]}
	for _, l := range g.own {
		if l != all[i] && l.isSameJob(all[i]) {
			replaced = append(replaced, l)
		}
	}
	return replaced
}

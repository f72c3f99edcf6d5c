package messages

import (
	"bytes"
	"context"
	"fmt"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// EditableText returns the dead letter with this id as JSON for a text editor. It fails unless
// exactly one message has the id.
func (c *Client) EditableText(ctx context.Context, queue, id string) ([]byte, error) {
	var text []byte
	found := 0
	c.searchFor([]string{id})
	s, err := c.scan(ctx, queue, func(t *amqp.Taking, d *broker.Delivery, l *dlq.Letter) (err error) {
		t.Pass(d.Tag)
		if !l.HasID(id) {
			return nil
		}
		if l.Unreadable {
			return fmt.Errorf("message %q: %w", id, dlq.ErrUnreadable)
		}
		found++
		text, err = editableText(d)
		return err
	}, nil)
	switch {
	case err != nil:
		return nil, err
	case found == 0:
		return nil, s.NotFound()
	case found > 1:
		return nil, exit.Failed(exit.CodeError, fmt.Errorf("%d dead letters in %s have the id %q", found, display.Printable(queue), id),
			"edit needs a unique id: use dlq export, edit the file, and use dlq import")
	}
	return text, nil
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

// Replace publishes d to the dead-letter queue and then deletes the message with this id. It does
// nothing unless the EditableText of that message is still old.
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
	found := false
	c.searchFor([]string{id})
	_, err = c.scan(ctx, queue, func(t *amqp.Taking, d *broker.Delivery, l *dlq.Letter) error {
		if found || !l.HasID(id) {
			t.Pass(d.Tag)
			return nil
		}
		if text, err := editableText(d); err != nil || !bytes.Equal(text, old) {
			return err
		}
		found = true
		m.onConfirm = t.Ack
		return m.publish(ctx, d.Tag, p)
	}, m.finish)
	if err == nil && !found {
		return exit.Failed(exit.CodeError, fmt.Errorf("dead letter %q in %s was changed or removed while you edited it", id, display.Printable(queue)), "your edit was not applied; another client may be holding the message")
	}
	return err
}

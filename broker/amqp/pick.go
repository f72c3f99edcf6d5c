package amqp

import (
	"context"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

// The embedded broker has an extension that RabbitMQ lacks: a consumer with pickArgument receives
// only the messages with the given ids, wherever they are in the queue.
const (
	pickArgument   = "x-magne-message-ids"
	pickCapability = "magne_message_ids"
)

// Picks reports whether the broker can select messages by id, see [Admin.Pick].
func (a *Admin) Picks() bool { return a.connection.isEmbedded() }

// Pick is like Take, but reads only the messages with the given message ids. Other messages stay
// available to consumers. It requires a broker for which [Admin.Picks] is true.
func (a *Admin) Pick(ctx context.Context, queue string, ids []string) (*Taking, error) {
	t, err := a.begin(ctx, queue)
	if err != nil {
		return nil, err
	}
	t.picked = true
	if err := t.pick(ids); err != nil {
		err = t.failed(newOperation(needsConfigure, "look at queue %q", t.queue), err)
		t.unlock()
		t.release()
		return nil, err
	}
	t.Most = t.taken
	return t, nil
}

func (t *Taking) pick(ids []string) error {
	list := make([]any, len(ids))
	for i, id := range ids {
		list[i] = id
	}
	const tag = "pick"
	in, err := t.ch.Consume(t.queue, tag, false, false, false, false, amqp091.Table{pickArgument: list})
	if err != nil {
		return err
	}
	t.begins = true
	if err := t.ch.Cancel(tag, false); err != nil {
		return err
	}
	for d := range in {
		t.take(&d)
	}
	if t.ch.IsClosed() { // amqp091-go has discarded the deliveries that were not read yet
		return amqp091.ErrClosed
	}
	return nil
}

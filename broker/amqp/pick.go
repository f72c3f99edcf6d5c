package amqp

import (
	"context"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

// What the embedded broker understands, and RabbitMQ does not: a consumer that gets the
// messages with certain ids, wherever they are in the queue, and nothing else.
const (
	pickArgument   = "x-magne-message-ids"
	pickCapability = "magne_message_ids"
)

// Picks reports whether the broker finds messages by their ids.
func (a *Admin) Picks() bool {
	capabilities, _ := a.link.Properties["capabilities"].(amqp091.Table)
	able, _ := capabilities[pickCapability].(bool)
	return able
}

// Pick is Take for the messages that have one of these message ids, on a broker that
// [Admin.Picks]: no other is taken, so that none is held up.
func (a *Admin) Pick(ctx context.Context, queue string, ids []string) (*Taking, error) {
	t, err := a.begin(ctx, queue)
	if err != nil {
		return nil, err
	}
	t.picked = true
	if err := t.pick(ids); err != nil {
		err = t.failed("look at", err)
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
	return nil
}

package embedded

import (
	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// An extension of AMQP for fetching messages by id. pickArgument is an argument of basic.consume that
// holds a list of message ids. Such a consumer receives the ready messages that engine.Channel.Pick
// selects. They all arrive before the reply to the client's next request. The server capability
// pickCapability advertises the extension.
const (
	pickArgument   = "x-magne-message-ids"
	pickCapability = "magne_message_ids"
)

// pick handles a basic.consume that has a list of message ids.
func (ch *channel) pick(m *wire.BasicConsume, queue string, list []any) error {
	ids := make([]string, 0, len(list))
	for _, v := range list {
		id, ok := v.(string)
		if !ok {
			return failf(wire.CodePreconditionFailed, "invalid arg '%s': want a list of strings", pickArgument)
		}
		ids = append(ids, id)
	}
	return ch.engine.Pick(queue, ids, func() { ch.started(m.ConsumerTag, m.NoWait) }, func(d *engine.Delivery) {
		w := ch.conn.out
		w.mu.Lock()
		defer w.mu.Unlock()
		before := len(w.buf)
		w.buf = wire.AppendDeliver(w.buf, ch.id, m.ConsumerTag, d.Tag, d.Redelivered, d.Exchange, d.Key)
		w.replyContent(ch, d.Props, d.Body)
		w.countReply(before)
	})
}

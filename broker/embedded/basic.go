package embedded

import (
	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// basic handles the methods of the basic class other than publish, ack, nack and reject.
// channel.method handles those four itself, because they occur for every message.
func (ch *channel) basic(m wire.Method) error {
	switch m := m.(type) {
	case *wire.BasicQos:
		if m.PrefetchSize != 0 {
			return failf(wire.CodeNotImplemented, "prefetch_size!=0 (%d)", m.PrefetchSize)
		}
		ch.engine.Qos(m.PrefetchCount, m.Global)
		ch.reply(false, &wire.BasicQosOk{})
		return nil
	case *wire.BasicConsume:
		return ch.consume(m)
	case *wire.BasicCancel:
		ch.engine.Cancel(m.ConsumerTag)
		w := ch.conn.out
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(ch.consumers, m.ConsumerTag)
		if !m.NoWait {
			w.methodLocked(ch.id, &wire.BasicCancelOk{ConsumerTag: m.ConsumerTag})
		}
		return nil
	case *wire.BasicGet:
		return ch.get(m)
	case *wire.BasicRecoverAsync:
		return ch.engine.Recover(m.Requeue)
	case *wire.BasicRecover:
		return ch.replyIfOK(ch.engine.Recover(m.Requeue), false, &wire.BasicRecoverOk{})
	case *wire.BasicCancelOk: // the client's reply to a basic.cancel from the broker
		return nil
	}
	return unimplemented()
}

func (ch *channel) consume(m *wire.BasicConsume) error {
	queue, err := ch.queueName(m.Queue)
	if err != nil {
		return err
	}
	if limit := ch.conn.b.o.Limits.Consumers; ch.consumerCount() >= limit {
		return failf(wire.CodeNotAllowed, "reached maximum (%d) of consumers per channel", limit)
	}
	if ids, ok := m.Arguments[pickArgument].([]any); ok {
		return ch.pick(m, queue, ids)
	}
	// As in RabbitMQ, m.NoLocal is ignored.
	noWait := m.NoWait
	return ch.engine.Consume(engine.ConsumeSpec{
		Queue: queue, Tag: m.ConsumerTag, NoAck: m.NoAck, Exclusive: m.Exclusive, Args: m.Arguments,
	}, func(tag string) { ch.started(tag, noWait) })
}

// started records a new consumer and sends basic.consume-ok. The engine calls it before the
// consumer's first delivery.
func (ch *channel) started(tag string, noWait bool) {
	w := ch.conn.out
	w.mu.Lock()
	defer w.mu.Unlock()
	if ch.consumers == nil {
		ch.consumers = map[string]struct{}{}
	}
	ch.consumers[tag] = struct{}{}
	if !noWait {
		w.methodLocked(ch.id, &wire.BasicConsumeOk{ConsumerTag: tag})
	}
}

func (ch *channel) consumerCount() int {
	ch.conn.out.mu.Lock()
	defer ch.conn.out.mu.Unlock()
	return len(ch.consumers)
}

func (ch *channel) get(m *wire.BasicGet) error {
	queue, err := ch.queueName(m.Queue)
	if err != nil {
		return err
	}
	ok, err := ch.engine.Get(queue, m.NoAck, func(d *engine.Delivery) {
		w := ch.conn.out
		w.mu.Lock()
		defer w.mu.Unlock()
		before := len(w.buf)
		w.buf = wire.AppendGetOk(w.buf, ch.id, d.Tag, d.Redelivered, d.Exchange, d.Key, d.Remaining)
		w.replyContent(ch, d.Props, d.Body)
		w.countReply(before)
	})
	if err == nil && !ok {
		ch.reply(false, &wire.BasicGetEmpty{})
	}
	return err
}

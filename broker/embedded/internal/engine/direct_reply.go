package engine

import (
	"strings"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/routing"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// directReplyTo is the pseudo-queue of RabbitMQ's direct reply-to feature. A client consumes from it,
// and sets it as reply_to on messages that it publishes on the same channel. The engine replaces that
// value with the name of a private queue for the consumer, and the responder publishes its reply
// there. The private queue is hidden from other clients and is deleted with the consumer.
const directReplyTo = "amq.rabbitmq.reply-to"

// consumeReplies starts a direct reply-to consumer and creates its private queue.
func (ch *Channel) consumeReplies(s ConsumeSpec, started func(tag string)) error {
	switch {
	case !s.NoAck:
		return errorf(wire.CodePreconditionFailed, "reply consumer cannot acknowledge")
	case ch.replyTo() != "":
		return errorf(wire.CodePreconditionFailed, "reply consumer already set")
	}
	q, _, err := ch.e.declareQueue(nil, QueueSpec{Name: randomName(directReplyTo + "."), AutoDelete: true})
	if err != nil {
		return err
	}
	if s.Tag == "" {
		s.Tag = randomName("amq.ctag-")
	}
	c := &consumer{tag: s.Tag, ch: ch, q: q, noAck: true}
	ch.mu.Lock()
	ch.replies = c
	ch.mu.Unlock()
	err = q.addConsumer(c, started)
	if ch.replyTo() == "" { // the channel was closed meanwhile
		_, _ = q.delete(false, false)
		ch.e.unregisterQueue(q)
	}
	return err
}

// replyTo returns the name of the channel's private reply queue, or "" if the channel has no direct
// reply-to consumer. ch may be nil.
func (ch *Channel) replyTo() string {
	if ch == nil {
		return ""
	}
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if c := ch.replies; c != nil && ch.consumers[c.tag] == c {
		return c.q.name
	}
	return ""
}

// withReplyTo returns the properties with reply_to set to the channel's private reply queue.
func (ch *Channel) withReplyTo(props []byte) ([]byte, error) {
	name := ch.replyTo()
	if name == "" {
		return nil, errorf(wire.CodePreconditionFailed, "fast reply consumer does not exist")
	}
	p, err := wire.ParseProperties(props)
	if err != nil {
		return nil, err
	}
	p.ReplyTo = name
	return p.AppendRaw(nil)
}

func isDirectReplyTo(name string) bool {
	return name == directReplyTo || strings.HasPrefix(name, directReplyTo+".")
}

// declareReplies handles queue.declare for a direct reply-to name. It creates nothing, and only
// reports whether the reply consumer still exists.
func (tp *topology) declareReplies(name string) (QueueOK, error) {
	if q, ok := loadTable(&tp.table).Queue(name); name != directReplyTo && (!ok || q.isDeleted()) {
		return QueueOK{}, routing.NoQueue(name)
	}
	return QueueOK{Name: name, Consumers: 1}, nil
}

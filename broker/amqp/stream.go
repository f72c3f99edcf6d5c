package amqp

import (
	"errors"
	"fmt"
	"strings"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
)

// A stream does not remember a consumer's position, so a pool would skip all that is published between two of its
// subscriptions. AMQP cannot ask for the type of a queue, but only a stream refuses every consumer priority.

// consumerPriority is an argument of basic.consume. Its default is 0.
const consumerPriority = "x-priority"

// refusesPriority reports whether err is the refusal of a consumer with a valid priority.
func refusesPriority(err error) bool {
	reply, ok := errors.AsType[*broker.ReplyError](err)
	return ok && reply.Code == amqp091.PreconditionFailed && strings.Contains(reply.Text, "invalid arg '"+consumerPriority+"'")
}

// isStream reports whether the queue is known to be a stream. It receives no message.
func (d declaration) isStream() bool {
	if !d.s.connection.isRabbitMQ() {
		return false
	}
	err := d.step(newOperation(needsRead, "check the type"), func(ch *amqp091.Channel) error { return askRead(ch, d.q.Name) })
	return err != nil && strings.Contains(err.Error(), "of queue type rabbit_stream_queue")
}

func streamError(queue string) error {
	return fmt.Errorf("amqp: consume %q: %w: it is a stream, so the pool would skip all that is published while it is stopped, and other readers would get its retries; "+
		"give the pool a new queue with declare: create, and the stream's exchange and keys in exchange", queue, broker.ErrTopology)
}

// IsStream reports whether the queue is a stream. It is known only for a queue with broker.DeclarePassive.
func (c *consumer) IsStream() bool { return c.isStream }

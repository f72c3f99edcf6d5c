package amqp

import (
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/queuemode"
)

// isEmbedded reports whether the connection leads to the embedded broker.
func (c *connection) isEmbedded() bool {
	capabilities, _ := c.Properties["capabilities"].(amqp091.Table)
	able, _ := capabilities[pickCapability].(bool)
	return able
}

// consumerArguments returns the arguments of basic.consume for the settings that only the embedded broker
// supports. Its earlier releases ignore them. On RabbitMQ, they make a stream refuse the consumer.
func (c *connection) consumerArguments(src broker.Source) amqp091.Table {
	if c.isRabbitMQ() && queuemode.AsItIs(&src.Queue) {
		return amqp091.Table{consumerPriority: int32(0)}
	}
	if !c.isEmbedded() {
		return nil
	}
	return amqp091.Table{"x-magne-max-body": int64(src.MaxBody), "x-magne-no-timeout": src.NoAckTimeout}
}

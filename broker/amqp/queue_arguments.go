package amqp

import (
	"maps"
	"strings"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
)

// This file has the queue arguments that depend on the broker.

const (
	// DeadLetterLimit is the delivery limit of dead-letter queues. No message reaches it. With RabbitMQ 4's
	// default, the broker would delete a dead letter that a monitor has read 21 times.
	DeadLetterLimit = 1_000_000

	deliveryLimit = "x-delivery-limit"
)

// declareDeadLetters calls declare with the arguments of a queue. A dead-letter queue may exist with or without
// [DeadLetterLimit]. Its arguments cannot change and it holds dead letters, so it is used either way. Only RabbitMQ
// gets the limit in a new queue, because the embedded broker has no default limit.
//
// lacksLimit is true if the queue is on RabbitMQ, and was declared without the limit.
func (c *connection) declareDeadLetters(queue string, args amqp091.Table, declare func(amqp091.Table) error) (lacksLimit bool, err error) {
	if !strings.HasPrefix(queue, DeadQueue("")) || args[deliveryLimit] == nil {
		return false, declare(args)
	}
	first := args
	second := maps.Clone(args)
	delete(second, deliveryLimit)
	if c.isEmbedded() {
		first, second = second, first
	}
	err = declare(first)
	if !isPreconditionFailed(err) {
		return false, err
	}
	other := declare(second)
	if isPreconditionFailed(other) && strings.Contains(other.Error(), deliveryLimit) { // err names the real difference
		return false, err
	}
	return other == nil && c.isRabbitMQ(), other
}

func isPreconditionFailed(err error) bool {
	reply, ok := replyOf(err)
	return ok && reply.Code == amqp091.PreconditionFailed || broker.ErrorCode(err) == amqp091.PreconditionFailed
}

// withStored tells the embedded broker whether to store a queue that is not durable. Without the argument, that
// broker stores the queues that have the name of their exchange.
func (c *connection) withStored(q *broker.Queue, args amqp091.Table) amqp091.Table {
	if !c.isEmbedded() || q.Durable || !q.StoredIfEmbedded && q.Exchange != q.Name {
		return args
	}
	all := amqp091.Table{"x-magne-stored": q.StoredIfEmbedded}
	maps.Copy(all, args)
	return all
}

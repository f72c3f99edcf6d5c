package amqp

import (
	"context"
	"fmt"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
)

// QueueLength returns the number of ready messages in a queue, without opening another connection. It
// blocks until the broker has answered or ctx ends. The error wraps ErrNoQueue if the queue is missing.
func (s *session) QueueLength(ctx context.Context, name string) (int, error) {
	var q amqp091.Queue
	result := make(chan error, 1) // amqp091-go's calls take no context
	err := s.spawn(func() {
		result <- declaration{s: s}.step(newOperation(needsConfigure, "check queue"), func(ch *amqp091.Channel) (err error) {
			q, err = ch.QueueDeclarePassive(name, false, false, false, false, nil)
			return err
		})
	})
	if err == nil {
		select {
		case err = <-result:
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	if broker.ErrorCode(err) == amqp091.NotFound {
		err = ErrNoQueue
	}
	if err != nil {
		return 0, fmt.Errorf("amqp: count the messages of queue %q: %w", name, err)
	}
	return q.Messages, nil
}

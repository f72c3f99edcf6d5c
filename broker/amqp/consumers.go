package amqp

import (
	"context"
	"fmt"

	"github.com/rabbitmq/amqp091-go"
)

// QueueCounts returns the numbers of ready messages and of consumers of a queue. It blocks and fails like
// Declare.
func (s *session) QueueCounts(ctx context.Context, queue string) (ready, consumers int, err error) {
	var found amqp091.Queue
	result := make(chan error, 1) // amqp091-go's calls take no context
	err = s.spawn(func() {
		result <- s.explain(declaration{s: s}.step(newOperation(needsConfigure, "check queue %q", queue), func(ch *amqp091.Channel) error {
			q, err := ch.QueueDeclarePassive(queue, false, false, false, false, nil)
			found = q
			return err
		}))
	})
	if err != nil {
		return 0, 0, fmt.Errorf("amqp: count the consumers of %q: %w", queue, err)
	}
	select {
	case err := <-result:
		return found.Messages, found.Consumers, err
	case <-ctx.Done():
		return 0, 0, unanswered(ctx, "count the consumers of", queue)
	}
}

package amqp

import (
	"context"
	"crypto/rand"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/brokerlimit"
)

// Room returns how many of n new queues fit under RabbitMQ's limits on queues. It blocks until it knows or ctx ends.
//
// AMQP does not report those limits, so Room declares temporary queues and deletes them again. If fewer than n fit,
// the limit is reached from the last declaration until the first deletion.
func (a *Admin) Room(ctx context.Context, n int) (int, error) {
	var names []string
	err := a.step(ctx, "declare temporary queues", func(ch *amqp091.Channel) (err error) {
		names, err = reserveQueues(ch, n)
		return err
	})
	_ = a.try(ctx, func(ch *amqp091.Channel) error { // after an error, the queues end with the connection
		for _, name := range names {
			if _, err := ch.QueueDelete(name, false, false, true); err != nil {
				return err
			}
		}
		return nil
	})
	if brokerlimit.Queues(err) {
		err = nil
	}
	return len(names), err
}

// reserveQueues declares up to n exclusive queues, which end with the connection at the latest. It declares one at a
// time, because concurrent declarations can exceed a limit.
func reserveQueues(ch *amqp091.Channel, n int) (names []string, err error) {
	for range n {
		name := "magne.v1.room." + rand.Text()
		if _, err := ch.QueueDeclare(name, false, false, true, false, amqp091.Table{"x-queue-type": "classic"}); err != nil {
			return names, err
		}
		names = append(names, name)
	}
	return names, nil
}

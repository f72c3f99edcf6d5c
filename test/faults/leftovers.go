package faults

import (
	"encoding/json"
	"errors"
	"fmt"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

// deadQueue is the dead-letter queue of the instance's pool.
const deadQueue = "magne.v1.dead." + queue

// deadLetters drains the dead-letter queue and records its messages as dead.
func (r *fixture) deadLetters() error {
	_, err := r.takeAll(deadQueue, r.ledger.dead)
	if reply, is := errors.AsType[*amqp091.Error](err); is && reply.Code == amqp091.NotFound {
		return nil // the queue was never created, or the fault deleted it
	}
	return err
}

// empty drains the queue after the instance has stopped, and returns an error if it held messages.
// Deliveries that the instance did not settle are back in the queue by then.
func (r *fixture) empty() error {
	n, err := r.takeAll(queue, r.ledger.left)
	if err == nil && n > 0 {
		err = fmt.Errorf("faults: %d messages are left in the queue", n)
	}
	return err
}

// takeAll drains a queue and calls note with the number of each message.
func (r *fixture) takeAll(name string, note func(number int)) (n int, err error) {
	err = r.asAdmin(func(ch *amqp091.Channel) error {
		for {
			d, ok, err := ch.Get(name, true)
			if err != nil || !ok {
				return err
			}
			n++
			var body struct {
				Args []int `json:"args"`
			}
			if json.Unmarshal(d.Body, &body) == nil && len(body.Args) == 1 {
				note(body.Args[0])
			}
		}
	})
	return n, err
}

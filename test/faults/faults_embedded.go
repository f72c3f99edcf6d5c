package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

// transient is the embedded broker's memory limit for non-persistent messages. Above it, the broker
// blocks publishers.
const transient = "8MiB"

// embeddedFaults returns the faults that apply only to the embedded broker.
func embeddedFaults() []Fault {
	return []Fault{
		{
			Name: "data-deleted", Title: "the data directory is deleted, and the broker started again after 5 s (its messages do not count as lost)",
			removesMessages: true, lasts: 5 * time.Second, keepsConsuming: true, resubscribes: true, why: whyPattern(`block`), extraTime: reconnectMax, reason: capped,
			inject: func(ctx context.Context, r *fixture) error {
				r.sink.lag.Store(true) // keep many tasks running, so that some need to publish during the fault
				pause(ctx, lagDuration)
				defer r.ledger.remove()
				return os.RemoveAll(filepath.Join(r.broker.(*embedded).dir, "data"))
			},
			heal: func(ctx context.Context, r *fixture) error {
				r.sink.lag.Store(false)
				return errors.Join(r.broker.Restart(ctx), r.declareProbeQueue())
			},
		},
		{
			Name: "publisher-dead", Title: "a client fills the broker's memory, which blocks all publishers, and dies after 4 s",
			lasts: 4 * time.Second, keepsConsuming: true, waitAvailable: alwaysAvailable, why: whyPattern(`block`),
			extraTime: time.Second, reason: "the broker checks once a second whether a blocked client has disconnected",
			inject: func(ctx context.Context, r *fixture) error {
				r.sink.lag.Store(true)
				pause(ctx, lagDuration)
				return r.fillMemory(ctx)
			},
			heal: func(_ context.Context, r *fixture) error {
				r.sink.lag.Store(false)
				return r.lockSocket.Close()
			},
		},
	}
}

// fillMemory publishes to an exclusive queue until the broker blocks the publisher. It leaves the
// connection open.
func (r *fixture) fillMemory(ctx context.Context) (err error) {
	if r.lock, r.lockSocket, err = dialRaw(r.admin()); err != nil {
		return err
	}
	blocked := r.lock.NotifyBlocked(make(chan amqp091.Blocking, 1))
	ch, err := r.lock.Channel()
	if err != nil {
		return fmt.Errorf("faults: fill the memory: %w", err)
	}
	q, err := ch.QueueDeclare("", false, false, true, false, nil)
	for err == nil {
		select {
		case <-blocked:
			return nil
		case <-time.After(5 * time.Millisecond): // slow enough that the blocked notice arrives before the socket buffer fills
			err = ch.PublishWithContext(ctx, "", q.Name, false, false, amqp091.Publishing{Body: make([]byte, 100<<10)})
		}
	}
	return fmt.Errorf("faults: fill the memory: %w", err)
}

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

// transient is what the embedded broker keeps in memory only before it blocks publishers.
const transient = "8MiB"

// embeddedFaults can happen to the embedded broker alone.
func embeddedFaults() []Fault {
	return []Fault{
		{
			Name: "data-deleted", Title: "the data directory is deleted, and the broker started again after 5 s (what was in it is no loss)",
			removes: true, lasts: 5 * time.Second, keeps: true, renews: true, why: says(`block|takes no publications`), more: reconnectMax, reason: capped,
			inject: func(ctx context.Context, r *rig) error {
				r.sink.lag.Store(true) // as of an alarm
				pause(ctx, lagging)
				defer r.books.remove()
				return os.RemoveAll(filepath.Join(r.broker.(*embedded).dir, "data"))
			},
			heal: func(ctx context.Context, r *rig) error {
				r.sink.lag.Store(false)
				return errors.Join(r.broker.Restart(ctx), r.declareWitness())
			},
		},
		{
			Name: "publisher-dead", Title: "a client whose messages fill the memory, so that all who publish are blocked, dies after 4 s",
			lasts: 4 * time.Second, keeps: true, able: now, why: says(`block|takes no publications`),
			more: time.Second, reason: "a client that is blocked is looked for each second",
			inject: func(ctx context.Context, r *rig) error {
				r.sink.lag.Store(true)
				pause(ctx, lagging)
				return r.fillMemory(ctx)
			},
			heal: func(_ context.Context, r *rig) error {
				r.sink.lag.Store(false)
				return r.lockWire.Close()
			},
		},
	}
}

// fillMemory publishes to an exclusive queue, by a client that stays, until the broker
// blocks it.
func (r *rig) fillMemory(ctx context.Context) (err error) {
	if r.lock, r.lockWire, err = dialRaw(r.admin()); err != nil {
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
		case <-time.After(5 * time.Millisecond): // not so fast that its socket is full before it is told
			err = ch.PublishWithContext(ctx, "", q.Name, false, false, amqp091.Publishing{Body: make([]byte, 100<<10)})
		}
	}
	return fmt.Errorf("faults: fill the memory: %w", err)
}

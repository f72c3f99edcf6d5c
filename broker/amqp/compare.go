package amqp

import (
	"context"
	"fmt"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
)

// Presence is the result of comparing an exchange or queue on the broker with the wanted declaration.
type Presence string

const (
	// Missing means that no object has that name.
	Missing Presence = "missing"
	// Same means that the object exists and declaring it would change nothing.
	Same Presence = "same"
	// Differs means that the object exists with different settings, so declaring it would fail (406).
	Differs Presence = "differs"
	// Hidden means that the comparison was not possible, because the user lacks a permission or the
	// queue is locked.
	Hidden Presence = "hidden"
)

// Seen is what the broker has reported about an exchange or a queue.
type Seen struct {
	Presence Presence
	// Exists is true if the object is known to exist. If it is false and Presence is Hidden, the
	// object may still exist.
	Exists bool
	// Words is the broker's reply text when Presence is Differs or Hidden.
	Words string
	// Ready and Consumers are the message and consumer counts of an existing queue.
	Ready, Consumers int
	// LacksLimit is true for a dead-letter queue on RabbitMQ that exists without [DeadLetterLimit].
	// Its Presence is Same.
	LacksLimit bool
}

// LookQueue compares a queue on the broker with want. It changes nothing, because it declares the
// queue only after the broker has confirmed that it exists. If someone deletes the queue between
// these two steps, it is created again as want describes.
func (a *Admin) LookQueue(ctx context.Context, want QueueSpec) (Seen, error) {
	args, err := toTable(want.Args)
	if err != nil {
		return Seen{}, fmt.Errorf("amqp: arguments of queue %q: %w", want.Name, err)
	}
	var seen Seen
	what := newOperation(needsConfigure, "look at queue %q", want.Name)
	err = a.try(ctx, func(ch *amqp091.Channel) error {
		q, err := ch.QueueDeclarePassive(want.Name, want.Durable, want.AutoDelete, false, false, nil)
		seen.Ready = q.Messages
		seen.Consumers = q.Consumers
		return err
	})
	if err == nil {
		seen.Exists = true
		seen.LacksLimit, err = a.connection.declareDeadLetters(want.Name, args, func(args amqp091.Table) error {
			return a.declareQueue(ctx, want, args)
		})
	}
	return a.presence(what, seen, err)
}

// LookExchange is like LookQueue, for an exchange.
func (a *Admin) LookExchange(ctx context.Context, want broker.Exchange) (Seen, error) {
	args, err := toTable(want.Args)
	if err != nil {
		return Seen{}, fmt.Errorf("amqp: arguments of exchange %q: %w", want.Name, err)
	}
	err = a.try(ctx, func(ch *amqp091.Channel) error {
		return ch.ExchangeDeclarePassive(want.Name, want.Kind, want.Durable, false, false, false, nil)
	})
	seen := Seen{Exists: err == nil}
	if seen.Exists {
		err = a.try(ctx, func(ch *amqp091.Channel) error {
			return ch.ExchangeDeclare(want.Name, want.Kind, want.Durable, false, false, false, args)
		})
	}
	return a.presence(newOperation(needsConfigure, "look at exchange %q", want.Name), seen, err)
}

// presence sets the Presence of an object. err is the result of its passive declaration or, if that has
// succeeded, of the ordinary one.
func (a *Admin) presence(what operation, seen Seen, err error) (Seen, error) {
	if err == nil {
		seen.Presence = Same
		return seen, nil
	}
	reply, ok := replyOf(err)
	if !ok {
		return Seen{}, a.explain(what, err)
	}
	seen.Words = errorText(err)
	switch reply.Code {
	case amqp091.NotFound:
		seen = Seen{Presence: Missing, Words: seen.Words}
	case amqp091.PreconditionFailed:
		seen.Presence = Differs
		seen.Exists = true
	case amqp091.ResourceLocked:
		seen.Presence = Hidden
		seen.Exists = true
	case amqp091.AccessRefused:
		seen.Presence = Hidden
	default:
		return Seen{}, a.explain(what, err)
	}
	return seen, nil
}

// DeclareExchange creates an exchange, or checks that the existing exchange matches e.
func (a *Admin) DeclareExchange(ctx context.Context, e broker.Exchange) error {
	args, err := toTable(e.Args)
	if err != nil {
		return fmt.Errorf("amqp: arguments of exchange %q: %w", e.Name, err)
	}
	return a.step(ctx, declaring(anExchange, e.Name), func(ch *amqp091.Channel) error {
		return ch.ExchangeDeclare(e.Name, e.Kind, e.Durable, false, false, false, args)
	})
}

// Bind creates bindings in order on one channel, and stops at the first one that the broker refuses.
// It returns how many succeeded. Existing bindings are left unchanged.
func (a *Admin) Bind(ctx context.Context, list []broker.Binding) (made int, err error) {
	what := newOperation(needsWriteAndRead, "bind")
	err = a.try(ctx, func(ch *amqp091.Channel) error {
		for _, b := range list {
			what = newOperation(needsWriteAndRead, "bind %q to exchange %q with key %q", b.Destination(), b.Exchange, b.Key)
			args, err := toTable(b.Args)
			if err != nil {
				return err
			}
			if b.ToExchange != "" {
				err = ch.ExchangeBind(b.ToExchange, b.Key, b.Exchange, false, args)
			} else {
				err = ch.QueueBind(b.Queue, b.Key, b.Exchange, false, args)
			}
			if err != nil {
				return err
			}
			made++
		}
		return nil
	})
	return made, a.explain(what, err)
}

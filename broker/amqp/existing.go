package amqp

import (
	"errors"
	"fmt"
	"strings"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
)

// This file implements broker.DeclareExisting. The queue and its exchange are never declared, because they belong to
// another application. The user may have only a worker's permissions, if someone else has created the other objects.

// ownPrefix begins the names of the runtime's own queues and exchanges.
const ownPrefix = "magne.v1."

// declareExisting checks that q exists, binds it, and creates its dead-letter queue if that is missing.
func (s *session) declareExisting(c *creator, q broker.Queue) error {
	queue := declaration{s: s, creator: c, q: q}
	switch err := queue.queueExists(); {
	case broker.ErrorCode(err) == amqp091.NotFound && strings.HasPrefix(q.Name, ownPrefix):
		q.Declare = broker.DeclareCreate
		return s.declareWith(c, q)
	case err != nil && !errors.Is(err, broker.ErrForbidden): // some versions of RabbitMQ need a permission for the check
		return explainMissing(err, "queue", q.Name, "for a new queue, use declare: create")
	case q.Dead == nil:
		return queue.bindIfPermitted()
	}
	dead := declaration{s: s, creator: c, q: *q.Dead}
	switch err := dead.exist(); {
	case broker.ErrorCode(err) == amqp091.NotFound:
		return s.adopt(queue)
	case err != nil && !errors.Is(err, broker.ErrForbidden):
		return fmt.Errorf("amqp: dead-letter queue of %q: %w", q.Name, err)
	}
	if err := dead.bind(); err != nil && !errors.Is(err, broker.ErrForbidden) { // its creation may have been interrupted
		return fmt.Errorf("amqp: dead-letter queue of %q: %w", q.Name, err)
	}
	return queue.bindIfPermitted()
}

// adopt prepares a queue that has no dead-letter queue yet. Nobody has run `topology apply` then, so this user must be
// able to do every step. The dead-letter queue comes last, because it shows that the other steps have succeeded.
func (s *session) adopt(queue declaration) error {
	q := &queue.q
	if queue.isStream() {
		return streamError(q.Name)
	}
	dead := *q.Dead
	dead.Declare = broker.DeclareCreate
	err := queue.bindToExisting()
	if err == nil {
		err = s.declareOne(queue.creator, dead)
	}
	switch {
	case errors.Is(err, broker.ErrForbidden):
		return fmt.Errorf("%w; or run `magne-actors topology apply` as a user who has that permission", err)
	case err == nil && s.connection.isRabbitMQ():
		s.d.Logger.Info("created the dead-letter queue", "queue", dead.Name,
			"do", "if the virtual host has a policy for all queues, set the one that `magne-actors topology policy` prints")
	}
	return err
}

func (d declaration) bindToExisting() error {
	return explainMissing(d.bind(), "exchange", d.q.Exchange, "if the queue already has its bindings, remove the pool's exchange")
}

func (d declaration) bindIfPermitted() error {
	err := d.bindToExisting()
	if errors.Is(err, broker.ErrForbidden) {
		d.s.d.Logger.Warn("cannot check that the queue is bound to its exchange", "queue", d.q.Name, "exchange", d.q.Exchange, "err", err,
			"do", "run `magne-actors topology apply` after a change of the keys")
		return nil
	}
	return err
}

// explainMissing replaces the usual advice for a missing object, which is to create it. It returns other errors unchanged.
func explainMissing(err error, kind, name, alternative string) error {
	reply, ok := errors.AsType[*broker.ReplyError](err)
	if !ok || reply.Code != amqp091.NotFound {
		return err
	}
	return &taggedError{fmt.Errorf("amqp: check %s %q: %w: %w; declare: existing does not create it: check its name and the virtual host, "+
		"or start the application that declares it; %s", kind, name, broker.ErrTopology, reply, alternative), broker.ErrChannelClosed}
}

package amqp

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
)

// RabbitMQ answers some declarations of a new queue by closing the whole connection: a transient queue
// that it denies, and a quorum queue that it fails to start. All consumers of a session share one
// connection, so missing queues are created on a short-lived connection.

const (
	// maxCreators limits the short-lived connections of a session.
	maxCreators = 4
	// spareQueues is how many queues the delay queues leave free under the broker's limit. Otherwise one
	// long delay could use up the limit, and no pool or instance could create its queues.
	spareQueues = 8
)

// creator creates the missing queues of one declaration. It connects when it finds the first one. The
// caller must call close.
type creator struct {
	s     *session
	tried bool   // it holds one of s.creators, and has tried to connect
	admin *Admin // nil without a connection
	spare bool   // it has reserved spareQueues
}

// create creates q if it is missing. It returns an error only if the broker has closed the connection
// or has not replied. Everything else is left to the ordinary declaration that must follow, so a user
// who gets no further connection still gets the queue.
func (c *creator) create(q *broker.Queue, args amqp091.Table) error {
	if q.Exclusive || !c.s.connection.isRabbitMQ() || !c.tried && !c.isMissing(q.Name) {
		return nil
	}
	what := declaring(aQueue, q.Name)
	// The setting cannot change until the node restarts, which ends the session.
	if denial := c.s.transientDenial.Load(); denial != nil && !q.Durable && c.isMissing(q.Name) {
		return featureDenied(what, denial)
	}
	ctx, cancel := c.s.withTimeout(dialTimeout)
	defer cancel()
	if !c.connect(ctx) {
		return nil
	}
	if strings.HasPrefix(q.Name, delayExchanges) && !c.spare {
		c.reserveSpare(ctx)
	}
	err := c.admin.declareQueue(ctx, QueueSpec{Name: q.Name, Durable: q.Durable, AutoDelete: q.AutoDelete}, args)
	reply, isReply := replyOf(err)
	switch {
	case err == nil, isReply && reply.Recover: // the broker has closed only the channel
		return nil
	case !isReply && ctx.Err() != nil:
		return unanswered(ctx, "declare queue", q.Name)
	case !isReply:
		return fmt.Errorf("amqp: %s: %w", what, err)
	case deniesTransient(reply):
		c.s.transientDenial.Store(reply)
		return featureDenied(what, reply)
	case deniesFeature(reply):
		return featureDenied(what, reply)
	}
	return notCreated(what, reply)
}

func (c *creator) isMissing(queue string) bool {
	err := declaration{s: c.s}.step(newOperation(needsConfigure, "check queue"), func(ch *amqp091.Channel) error {
		_, err := ch.QueueDeclarePassive(queue, false, false, false, false, nil)
		return err
	})
	return broker.ErrorCode(err) == amqp091.NotFound
}

// connect makes one attempt, and reports whether the creator has a connection.
func (c *creator) connect(ctx context.Context) bool {
	if c.tried {
		return c.admin != nil
	}
	select {
	case c.s.creators <- struct{}{}:
	case <-ctx.Done():
		return false
	}
	c.tried = true
	if l, err := c.s.d.connect(ctx, "declare"); err == nil {
		c.admin = &Admin{d: c.s.d, connection: l}
	}
	return c.admin != nil
}

// reserveSpare declares up to spareQueues exclusive queues, which end with the connection.
func (c *creator) reserveSpare(ctx context.Context) {
	c.spare = true
	_ = c.admin.try(ctx, func(ch *amqp091.Channel) (err error) { // the declarations that follow report any error
		for i := 0; i < spareQueues && err == nil; i++ {
			_, err = ch.QueueDeclare("magne.v1.room."+rand.Text(), false, false, true, false, amqp091.Table{"x-queue-type": "classic"})
		}
		return err
	})
}

func (c *creator) close() {
	if c.admin != nil {
		ctx, cancel := c.s.withTimeout(dialTimeout)
		defer cancel()
		c.admin.Close(ctx)
	}
	if c.tried {
		<-c.s.creators
	}
}

// declareQueue returns the error of amqp091-go as it is.
func (a *Admin) declareQueue(ctx context.Context, q QueueSpec, args amqp091.Table) error {
	return a.try(ctx, func(ch *amqp091.Channel) error {
		_, err := ch.QueueDeclare(q.Name, q.Durable, q.AutoDelete, false, false, args)
		return err
	})
}

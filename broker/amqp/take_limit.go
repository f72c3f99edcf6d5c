package amqp

import (
	"context"
	"errors"
	"fmt"
	"strings"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
)

// ErrCannotRepublish means that a queue was not read, because it may have a delivery limit and this
// user cannot currently publish copies of its messages. See [Admin.ReturnInPlace].
var ErrCannotRepublish = errors.New("reading could make the broker drop messages at their delivery limit, because they cannot be republished")

// ReturnInPlace makes later calls of Take, Pick and Peek requeue all messages instead of republishing
// them. That needs no permission to publish, but each read counts towards the delivery limit of a
// quorum queue.
func (a *Admin) ReturnInPlace() { a.inPlace = true }

// SetDeliveryLimit tells later calls of Take, Pick and Peek the queue's delivery limit, so that they
// requeue a message in place until it is near that limit. By default they do so only once.
func (a *Admin) SetDeliveryLimit(limit int) { a.limit = limit }

// copierFor returns a copier that keeps a queue's messages below its delivery limit, or nil if they
// can be requeued in place. This must be decided before reading: a message's delivery count is
// visible only once it is delivered, and by then it may be at the limit.
func (a *Admin) copierFor(ctx context.Context, queue string) (*copier, error) {
	// Delay queues need no copier: they allow 1,000,000 deliveries, and a copy would restart its
	// delay.
	if a.inPlace || strings.HasPrefix(queue, delayExchanges) || a.isPlainEmbedded(ctx, queue) {
		return nil, nil //nolint:nilnil // no copier is needed
	}
	s, err := a.publisher(ctx)
	if err == nil {
		return newCopier(s), nil
	}
	if a.isClassic(ctx, queue) {
		return nil, nil //nolint:nilnil // no copier is needed
	}
	if ctx.Err() != nil {
		return nil, fmt.Errorf("amqp: read queue %q: %w", queue, context.Cause(ctx))
	}
	return nil, fmt.Errorf("amqp: read queue %q: %w: %w", queue, ErrCannotRepublish, err)
}

// publisher returns a session on which the broker accepts publications. It uses a second connection,
// so that an alarm cannot stop the first one from requeueing messages.
func (a *Admin) publisher(ctx context.Context) (*session, error) {
	if a.copies != nil {
		return a.copies, nil
	}
	d := a.d
	d.OneConnection = true
	d, l, err := d.open(ctx, "republish", false)
	if err != nil {
		return nil, err
	}
	s := newSession(d, l)
	if err := s.probe(ctx); err != nil {
		closePublisher(ctx, s)
		return nil, err
	}
	a.copies = s
	return s, nil
}

func closePublisher(ctx context.Context, s *session) {
	if _, since := s.Blocked(); !since.IsZero() {
		s.connection.socket.abort() // a blocked connection would get no reply to its close
	}
	_ = s.Close(ctx) // outstanding confirms no longer matter
}

// isPlainEmbedded reports whether a queue is a dead-letter queue on the embedded broker with our
// default arguments. Such a queue has no delivery limit, because that broker has neither policies nor
// a default limit.
func (a *Admin) isPlainEmbedded(ctx context.Context, queue string) bool {
	return a.Picks() && a.KeepsDeadLetters(ctx, queue)
}

// KeepsDeadLetters reports whether a queue is a dead-letter queue whose arguments let it be read any number of
// times. On RabbitMQ, a policy can still lower its delivery limit.
func (a *Admin) KeepsDeadLetters(ctx context.Context, queue string) bool {
	work, isDead := strings.CutPrefix(queue, DeadQueue(""))
	if !isDead {
		return false
	}
	for _, q := range []*broker.Queue{deadQueue(work), expiringDeadQueue(work)} {
		if seen, err := a.LookQueue(ctx, QueueSpec{Name: queue, Durable: true, Args: q.Args}); err == nil && seen.Presence == Same {
			return !seen.LacksLimit
		}
	}
	return false
}

// isClassic reports whether RabbitMQ identifies a queue as a classic queue, which has no delivery
// limit. RabbitMQ names the queue type when it refuses a consumer with a stream argument. Unlike a
// declaration, this needs only the read permission.
func (a *Admin) isClassic(ctx context.Context, queue string) bool {
	if product, _ := a.Product(); product != rabbitMQ {
		return false
	}
	reply, refused := replyOf(a.try(ctx, func(ch *amqp091.Channel) error {
		_, err := ch.Consume(queue, "", false, false, false, false, amqp091.Table{"x-stream-offset": "next"})
		return err
	}))
	return refused && strings.HasSuffix(reply.Reason, "of queue type rabbit_classic_queue")
}

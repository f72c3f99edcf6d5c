package amqp

import (
	"context"
	"errors"
	"fmt"
	"strings"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
)

// ErrCannotRepublish means that a queue was not read: it may have a delivery limit, and the
// broker accepts no copies from this user now. See [Admin.ReturnInPlace].
var ErrCannotRepublish = errors.New("reading could make the broker drop messages at their delivery limit, because they cannot be republished")

// ReturnInPlace has later calls of Take, Pick and Peek return all messages in place. That needs
// no permission to publish, but each read counts towards the delivery limit of a quorum queue.
func (a *Admin) ReturnInPlace() { a.inPlace = true }

// copierFor returns what keeps the messages of a queue below its delivery limit, or nil if
// they can return in place. The decision comes before reading: a message shows its count only
// when it is delivered, and by then it may be at the limit.
func (a *Admin) copierFor(ctx context.Context, queue string) (*copier, error) {
	// A copy would start its delay again, and delay queues allow 1,000,000 deliveries.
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

// publisher returns a session that the broker accepts publications from. It is a second
// connection, so that an alarm cannot keep the first one from returning messages.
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
		s.link.wire.abort() // the broker would not answer
	}
	_ = s.Close(ctx) // no confirm matters any more
}

// isPlainEmbedded reports whether a queue is a dead-letter queue of the embedded broker with
// our arguments. That broker has neither policies nor a default limit.
func (a *Admin) isPlainEmbedded(ctx context.Context, queue string) bool {
	work, isDead := strings.CutPrefix(queue, DeadQueue(""))
	if !isDead || !a.Picks() {
		return false
	}
	for _, q := range []*broker.Queue{deadQueue(work), forgetful(work)} {
		if seen, err := a.LookQueue(ctx, QueueSpec{Name: queue, Durable: true, Args: q.Args}); err == nil && seen.Presence == Same {
			return true
		}
	}
	return false
}

// isClassic reports whether RabbitMQ says that a queue is a classic one, which has no delivery
// limit. It names the type when it refuses a consumer with an argument for streams. Unlike a
// declaration, that needs only the permission to read.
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

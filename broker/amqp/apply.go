package amqp

import (
	"context"
	"errors"
	"fmt"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
)

// Apply implements [broker.Session].
func (s *session) Apply(ctx context.Context, t broker.Topology) error {
	result := make(chan error, 1) // amqp091-go's calls take no context
	a := &applier{ctx: ctx, s: s, creator: &creator{s: s}}
	err := s.spawn(func() { //nolint:contextcheck // a declaration ends with the session, not with this call
		err := a.run(t)
		a.creator.close()
		result <- s.explain(err)
	})
	if err != nil {
		return fmt.Errorf("amqp: declare a topology: %w", err)
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return fmt.Errorf("amqp: declare a topology: %w", ctx.Err())
	}
}

// applier declares one topology. It reuses one channel until the broker refuses a declaration.
type applier struct {
	ctx     context.Context
	s       *session
	creator *creator
	ch      *amqp091.Channel // nil if a new channel has to be opened

	lenient bool // an object that exists with other arguments is not an error
	roles   celeryRoles

	delaysAreForeign bool // this user may not declare Celery's delay exchanges
}

func (a *applier) run(t broker.Topology) error {
	for i := range t.Exchanges {
		x := &t.Exchanges[i]
		exists := func(ch *amqp091.Channel) error {
			return ch.ExchangeDeclarePassive(x.Name, x.Kind, false, false, false, false, nil)
		}
		err := a.accept(a.exchange(x), exists)
		if isCeleryDelay(x.Name) && errors.Is(err, broker.ErrForbidden) {
			a.delaysAreForeign = true
		}
		if err := a.tolerate(a.roles.ofExchange(x.Name), err, exists); err != nil {
			return err
		}
	}
	for i := range t.Queues {
		q := &t.Queues[i]
		exists := func(ch *amqp091.Channel) error {
			_, err := ch.QueueDeclarePassive(q.Name, false, false, false, false, nil)
			return err
		}
		err := a.accept(a.queue(q), exists)
		if err := a.tolerate(a.roles.ofQueue(q.Name), err, exists); err != nil {
			return err
		}
	}
	for i := range t.Bindings {
		b := &t.Bindings[i]
		if err := a.tolerateBinding(b, a.bind(b)); err != nil {
			return err
		}
	}
	if a.ch == nil {
		return nil
	}
	if err := a.ch.Close(); err != nil {
		return fmt.Errorf("amqp: declare a topology: %w", err)
	}
	return nil
}

// accept returns err, the result of a declaration. If the applier is lenient and the object exists with
// other arguments, it logs a warning instead. The broker also refuses invalid arguments with
// PRECONDITION_FAILED, so exists has to confirm that the object is there.
func (a *applier) accept(err error, exists func(*amqp091.Channel) error) error {
	reply, refused := errors.AsType[*broker.ReplyError](err)
	if !a.lenient || !refused || reply.Code != amqp091.PreconditionFailed || a.step(newOperation(needsConfigure, "check"), exists) != nil {
		return err
	}
	if _, logged := a.s.accepted.LoadOrStore(reply.Text, true); !logged {
		a.s.d.Logger.Warn("using a queue or exchange as it is, although it has other arguments than expected", "reply", reply.Text,
			"effect", "senders that declare it with the expected arguments fail with this reply",
			"do", "if they do, change the application's settings to match")
	}
	return nil
}

// step runs one declaration. If the broker refuses it, the broker also closes the channel.
func (a *applier) step(what operation, f func(*amqp091.Channel) error) error {
	if err := a.ctx.Err(); err != nil {
		return fmt.Errorf("amqp: %s: %w", what, err)
	}
	if a.ch == nil {
		ch, err := a.s.connection.Channel()
		if err != nil {
			return fmt.Errorf("amqp: %s: %w", what, err)
		}
		a.ch = ch
	}
	err := f(a.ch)
	if err != nil {
		a.ch = nil
	}
	return classifyDeclare(what, err)
}

func (a *applier) exchange(x *broker.Exchange) error {
	args, err := toTable(x.Args)
	if err != nil {
		return fmt.Errorf("amqp: arguments of exchange %q: %w", x.Name, err)
	}
	return a.step(declaring(anExchange, x.Name), func(ch *amqp091.Channel) error {
		return ch.ExchangeDeclare(x.Name, x.Kind, x.Durable, x.AutoDelete, x.Internal, false, args)
	})
}

// queue declares q the way a consumer would. The common case, creating a queue without an exchange or
// dead-letter queue, reuses the applier's channel.
func (a *applier) queue(q *broker.Queue) error {
	if err := a.ctx.Err(); err != nil {
		return fmt.Errorf("amqp: declare queue %q: %w", q.Name, err)
	}
	if q.Topology != nil || q.Dead != nil || q.Exchange != "" || q.Declare != broker.DeclareCreate {
		return a.s.declareWith(a.creator, *q)
	}
	args, err := toTable(q.Args)
	if err != nil {
		return fmt.Errorf("amqp: arguments of queue %q: %w", q.Name, err)
	}
	if err := a.creator.create(q, args); err != nil {
		return err
	}
	return a.s.declareQueue(q, args, a.step)
}

func (a *applier) bind(b *broker.Binding) error {
	args, err := toTable(b.Args)
	if err != nil {
		return fmt.Errorf("amqp: arguments of a binding of exchange %q: %w", b.Exchange, err)
	}
	if b.ToExchange != "" {
		return a.step(newOperation(needsWriteAndRead, "bind exchange %q to exchange %q with key %q", b.ToExchange, b.Exchange, b.Key), func(ch *amqp091.Channel) error {
			return ch.ExchangeBind(b.ToExchange, b.Key, b.Exchange, false, args)
		})
	}
	return a.step(newOperation(needsWriteAndRead, "bind queue %q to exchange %q with key %q", b.Queue, b.Exchange, b.Key), func(ch *amqp091.Channel) error {
		return ch.QueueBind(b.Queue, b.Key, b.Exchange, false, args)
	})
}

// classifyDeclare is like classify, but its advice is for callers that declare a topology without
// consuming from it.
func classifyDeclare(what operation, err error) error {
	if err == nil {
		return nil
	}
	reply, ok := replyOf(err)
	if !ok || isExclusiveUse(reply) || isQueueLimit(reply) {
		return classify(what, err)
	}
	switch reply.Code {
	case amqp091.NotFound:
		return fmt.Errorf("amqp: %s: %w: %s; declare it first", what, broker.ErrTopology, errorText(err))
	case amqp091.PreconditionFailed, amqp091.CommandInvalid:
		advice := "correct the declaration"
		if isConflict(reply) && what.isOwn {
			advice = "it exists with other arguments: delete it when it is not in use"
		} else if isConflict(reply) {
			advice = "it exists with other arguments: declare it with those, or choose another name"
		}
		return fmt.Errorf("amqp: %s: %w: %w; %s", what, broker.ErrTopology, toReplyError(reply), advice)
	}
	return classify(what, err)
}

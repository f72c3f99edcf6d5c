package amqp

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/brokerlimit"
)

// The topology of a Celery queue may include Celery's delay exchanges and queues, and the application's
// other queues to which they lead. This file decides which refusals of these keep the queue from being
// consumed. A worker applies the same rules in sdk/python/magne_actors/_frameworks/celery_delays.py.

// role says why an exchange or a queue is part of a topology.
type role int

const (
	roleOwn   role = iota // the consumer needs it
	roleDelay             // it must exist, but somebody else may have declared it
	roleOther             // only a delayed job for another queue needs it
)

func isCeleryDelay(name string) bool { return strings.HasPrefix(name, "celery_delayed_") }

// celeryRoles holds the names of the objects with roleOwn. In the zero value, every object has that role.
type celeryRoles struct{ queues, exchanges []string }

// celeryRolesOf returns the roles of the objects in q.Topology.
func celeryRolesOf(q *broker.Queue) (r celeryRoles) {
	if !slices.ContainsFunc(q.Topology.Exchanges, func(x broker.Exchange) bool { return isCeleryDelay(x.Name) }) {
		return r
	}
	r.queues = []string{q.Name}
	if q.Dead != nil {
		r.queues = append(r.queues, q.Dead.Name)
	}
	for _, b := range q.Topology.Bindings {
		if slices.Contains(r.queues, b.Queue) {
			r.exchanges = append(r.exchanges, b.Exchange)
		}
	}
	return r
}

func (r celeryRoles) ofQueue(name string) role    { return r.of(name, r.queues) }
func (r celeryRoles) ofExchange(name string) role { return r.of(name, r.exchanges) }

// ofBinding returns the role of the destination. A binding from a delay exchange to an exchange of the consumer
// has roleDelay, because it needs a permission for the delay exchange.
func (r celeryRoles) ofBinding(b *broker.Binding) role {
	if b.ToExchange == "" {
		return r.ofQueue(b.Queue)
	}
	destination := r.ofExchange(b.ToExchange)
	if r.ofExchange(b.Exchange) == roleDelay && destination == roleOwn {
		return roleDelay
	}
	return destination
}

func (r celeryRoles) of(name string, own []string) role {
	switch {
	case r.queues == nil, slices.Contains(own, name):
		return roleOwn
	case isCeleryDelay(name):
		return roleDelay
	}
	return roleOther
}

// tolerate returns err, the result of declaring an object with that role, or logs a warning if the consumer
// can work in spite of it. exists is nil for a binding, which AMQP cannot check; see tolerateBinding.
func (a *applier) tolerate(r role, err error, exists func(*amqp091.Channel) error) error {
	forbidden := errors.Is(err, broker.ErrForbidden)
	switch {
	case r == roleOther && (forbidden || errors.Is(err, broker.ErrTopology) || brokerlimit.Queues(err)):
		a.warnOnce(r, err, "retries and jobs with an eta for another queue of the application are lost, unless somebody else has declared that queue")
		return nil
	case r != roleDelay:
		return err
	case brokerlimit.Queues(err):
		return fmt.Errorf("amqp: Celery needs 28 delay queues before any job runs, or retries would be lost: %w", err)
	case !forbidden:
		return err
	case exists != nil && broker.ErrorCode(a.step(newOperation(needsConfigure, "check"), exists)) == amqp091.NotFound:
		return err
	}
	// Some versions of RabbitMQ refuse the check too. A retry then fails with an error if the exchange is missing.
	a.warnOnce(r, err, "the delay exchanges and queues are used as they are; retries and jobs with an eta are lost if a binding is missing")
	return nil
}

// tolerateBinding is like tolerate. If this user may declare the delay exchanges, nothing suggests that
// somebody else has bound them, and RabbitMQ would drop each retry silently.
func (a *applier) tolerateBinding(b *broker.Binding, err error) error {
	r := a.roles.ofBinding(b)
	if err != nil && r == roleDelay && !a.delaysAreForeign {
		return fmt.Errorf("amqp: Celery's retries would be lost without this binding: %w", err)
	}
	return a.tolerate(r, err, nil)
}

// warnOnce logs only the session's first refusal for a role, because a missing permission causes up to a hundred.
func (a *applier) warnOnce(r role, err error, effect string) {
	if _, logged := a.s.accepted.LoadOrStore(r, true); !logged {
		a.s.d.Logger.Warn("the broker has refused a declaration for Celery's delayed delivery", "err", err, "effect", effect,
			"do", "if nobody else declares it, run `magne-actors topology apply` as a user who may")
	}
}

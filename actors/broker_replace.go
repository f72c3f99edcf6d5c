package actors

import (
	"context"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/chans"
)

// This file repairs a pool whose queue was deleted, and whose consumer the broker may have dropped silently.

// redeclareRest is the minimum time between two declarations caused by unroutable messages. All
// messages in transit are returned together, and one declaration is enough for them.
const redeclareRest = time.Second

// onRedeclare declares the queue and its dead-letter queue again. The router republishes the returned
// messages whether or not that succeeds.
func (b *brokerActor) onRedeclare(m *redeclare) {
	p := m.pool
	in := b.intakes[p]
	if in == nil || b.session == nil || time.Since(in.redeclared) < redeclareRest {
		return
	}
	in.redeclared = time.Now()
	session := b.session
	consumer := in.consumer
	b.own(func() {
		ctx, cancel := context.WithTimeout(b.ctx, subscribeTimeout)
		defer cancel()
		if err := session.Declare(ctx, p.Queue); err != nil {
			p.log.Error("cannot declare the queues again", "queue", p.Queue.Name, "err", err)
			return
		}
		if m.gone && consumer != nil {
			b.tell(&redeclared{p, consumer})
		}
	})
}

// onRedeclared replaces the consumer of a queue that had been deleted. RabbitMQ 3.10 silently drops a
// consumer if its queue is declared again before the broker has cancelled the consumer.
func (b *brokerActor) onRedeclared(m *redeclared) {
	if in := b.intakes[m.pool]; in != nil && in.consumer == m.consumer {
		b.replaceConsumer(in, fmt.Errorf("subscribed anew: queue %q was deleted; a message that was published to it was returned as unroutable", m.pool.Queue.Name))
	}
}

// The interval between replacements of a consumer that receives nothing doubles from replaceRest to
// maxReplaceRest.
const (
	replaceRest    = 2 * time.Second
	maxReplaceRest = 30 * time.Second
)

// onStarving replaces a consumer that the broker does not deliver to. RabbitMQ 3.10 silently drops a
// consumer when its quorum queue is deleted and immediately declared again.
func (b *brokerActor) onStarving(m *starving) {
	in := b.intakes[m.pool]
	if in == nil || in.consumer == nil {
		return
	}
	if m.pool.health.arrived.Load() > in.replaced.UnixNano() {
		in.rest = 0 // the current consumer has received something, so reset the backoff
	}
	if time.Since(in.replaced) < in.rest {
		return
	}
	in.replaced = time.Now()
	in.rest = min(max(2*in.rest, replaceRest), maxReplaceRest)
	b.replaceConsumer(in, fmt.Errorf("cancelled the consumer and subscribed again: %s", m.answer))
}

// replaceConsumer cancels the intake's consumer and subscribes again.
func (b *brokerActor) replaceConsumer(in *intake, why error) {
	if in.pool.isDraining() || chans.IsClosed(in.consumer.Done()) {
		return
	}
	in.pool.log.Error("replacing a consumer that receives no messages", "queue", in.pool.Queue.Name, "tag", in.consumer.Tag(), "err", why)
	b.retire(in, liveEvent{kind: liveEnded, err: why}, nil)
	b.reconcile(in)
}

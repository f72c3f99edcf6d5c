package fakebroker

import (
	"context"
	"maps"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
)

// Apply creates the topology's queues and ignores its exchanges and bindings. The fake simulates the
// delay queues without them.
func (s *session) Apply(ctx context.Context, t broker.Topology) error {
	s.b.mu.Lock()
	defer s.b.mu.Unlock()
	if s.ended {
		return broker.ErrClosed
	}
	for _, q := range t.Queues {
		s.b.queue(q.Name)
	}
	return ctx.Err()
}

// Delayed returns the number of messages whose delay has not yet passed.
func (b *Broker) Delayed() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.delayed
}

// delay simulates the delay queues. If p is addressed to a delay exchange, it enqueues p after the
// delay and returns true. The message arrives as RabbitMQ would dead-letter it: from the delivery
// exchange, with its original routing key and with the x-death headers of an expired message.
func (b *Broker) delay(p *broker.Publication) (ok bool) {
	after, queue, isKey := delayqueue.Parse(p.RoutingKey)
	if !isKey || !strings.HasPrefix(p.Exchange, strings.TrimSuffix(delayqueue.DelayExchange(0), "0")) {
		return false
	}
	m := &message{pub: *p}
	m.pub.Exchange = delayqueue.DeliverExchange
	if after > 0 {
		m.pub.Headers = maps.Clone(p.Headers)
		if m.pub.Headers == nil {
			m.pub.Headers = map[string]any{}
		}
		m.pub.Headers["x-death"] = []any{map[string]any{"queue": p.Exchange, "reason": "expired", "count": int64(1)}}
		m.pub.Headers["x-first-death-reason"] = "expired"
		m.pub.Headers["x-first-death-queue"] = p.Exchange
	}
	arrive := func() {
		q := b.queue(queue)
		q.ready.PushBack(m)
		q.deliver(b)
	}
	if after == 0 {
		arrive()
		return true
	}
	b.delayed++
	time.AfterFunc(after, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.delayed--
		arrive()
	})
	return true
}

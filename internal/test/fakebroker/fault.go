package fakebroker

import "time"

// This file has the methods with which a test injects faults.

// Deny makes Dial fail with err; nil lets it work again.
func (b *Broker) Deny(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.denied = err
}

// Refuse makes every publish fail with err. Pass nil to accept publishes again.
func (b *Broker) Refuse(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refuse = err
}

// Block makes every session report that the broker blocks publishers for the given reason. Pass "" to
// unblock. Publishes still succeed; a test that needs them to hang must wrap the session.
func (b *Broker) Block(reason string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.blocked = block{}
	if reason != "" {
		b.blocked = block{reason, time.Now()}
	}
}

// CutSessions kills every session and requeues its unsettled deliveries.
func (b *Broker) CutSessions() { b.CutSessionsFor(ErrCut) }

// CutSessionsFor is like CutSessions, but the sessions report err.
func (b *Broker) CutSessionsFor(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for s := range b.sessions {
		s.end(err)
	}
}

// CutConsumers kills the consumers of a queue and leaves the sessions alive.
func (b *Broker) CutConsumers(queue string) { b.CutConsumersFor(queue, ErrCut) }

// CutConsumersFor is like CutConsumers, but the consumers report err.
func (b *Broker) CutConsumersFor(queue string, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	q := b.queue(queue)
	for _, c := range append([]*consumer(nil), q.consumers...) {
		c.end(err)
	}
}

// CutConsumer kills the consumer with the given tag, which then reports err.
func (b *Broker) CutConsumer(tag string, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, q := range b.queues {
		for _, c := range append([]*consumer(nil), q.consumers...) {
			if c.name == tag {
				c.end(err)
			}
		}
	}
}

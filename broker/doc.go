// Package broker defines the interface between the runtime and a message broker. It covers only the
// part of AMQP 0-9-1 that a worker needs.
//
// A [Dialer] opens a [Session], which lasts as long as its connection. A session publishes messages
// with confirms, and starts consumers. A consumer yields deliveries, and the caller settles (acks,
// requeues or rejects) each of them:
//
//	s, err := dialer.Dial(ctx)
//	...
//	c, err := s.Consume(ctx, broker.Source{Queue: broker.Queue{Name: "orders"}, Credit: 100})
//	...
//	for d := range c.Deliveries() {
//		err := work(d)
//		...
//		err = c.Settle(d.Tag, broker.Ack)
//	}
//
// # Guarantees
//
// Delivery is at least once. A [Delivery] can be settled only on the [Consumer] that it came from. If
// that consumer has ended, Settle sends nothing and returns [ErrStale], and the broker redelivers the
// message. A late settlement therefore never applies to a different message.
//
// At most Source.Credit deliveries are unsettled at any time. Deliveries may be settled in any order.
//
// A session never reconnects. When its connection is lost, the session and its consumers end, and the
// caller dials again. Implementations have no retries and no backoff.
//
// # Closing
//
// The implementation closes the channels that Deliveries and Done return. The caller must close the
// session, even after it has failed. Closing a session closes all its consumers.
//
// # Testing
//
// Every implementation must pass the tests in package brokertest. Package broker/amqp is the
// implementation for RabbitMQ.
package broker

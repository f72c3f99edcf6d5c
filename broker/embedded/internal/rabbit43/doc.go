// Package rabbit43 contains only tests. They run package amqp, a worker pool and the dlq commands against
// a fake broker that simulates how RabbitMQ 4.3 differs from 4.2 and 3.10, the versions that the other
// tests use.
//
// The fake broker has quorum queues and just enough AMQP for a consumer, a publisher and a reader. It
// follows the RabbitMQ sources cited below. If the client breaks one of these rules, it closes the
// channel or connection, and the test fails.
//
//   - A delivery that is not settled in time is requeued, and its consumer receives basic.cancel
//     (no-wait) and no more deliveries. The channel stays open, other deliveries can still be
//     settled, and a late ack is ignored (consumer_timeout_SUITE.erl). If the client has already
//     cancelled that consumer, the channel is closed with 406
//     (github.com/rabbitmq/rabbitmq-server/discussions/18207).
//   - A client may send basic.cancel-ok only if the broker has announced the capability
//     accept_consumer_cancel_ok, which exists from 4.3.7 on (release notes of 4.3.7).
//   - basic.reject and closing a channel or connection count towards x-delivery-limit; basic.nack and
//     a timeout do not. x-acquired-count counts all of them ("When is delivery count incremented?" in
//     the documentation of quorum queues).
//   - A message keeps its counts when the broker dead-letters it, and each return compares them with the
//     limit, also a return by basic.nack. A dead letter can therefore be deleted at its first return
//     (observed with the server code of 4.3.5).
//   - Global prefetch is refused, and so are queues that are neither durable nor exclusive (release
//     notes of 4.3.0) or that have x-queue-master-locator
//     (github.com/rabbitmq/rabbitmq-server/pull/15461).
//   - A passive declaration needs the configure permission (release notes of 4.3.0).
//
// The package is in this folder because it needs the internal package wire.
package rabbit43

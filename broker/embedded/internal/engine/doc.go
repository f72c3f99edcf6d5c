// Package engine is the core of the embedded broker, without any networking. It implements exchanges,
// queues, consumers, acks, expiry and dead-lettering. Its behaviour and error texts follow RabbitMQ
// 3.10.
//
//	e, err := engine.Open(engine.Options{Dir: dir})
//	owner := e.NewOwner()          // one per connection
//	ch := e.NewChannel(owner, out) // out encodes deliveries for the client
//	ok, err := e.DeclareQueue(owner, engine.QueueSpec{Name: "q", Durable: true}, false)
//	err = ch.Consume(engine.ConsumeSpec{Queue: "q"}, started)
//	routed, err := e.Publish(&engine.Publish{Key: "q", Props: props, Body: body}, confirmer, 1, user)
//	err = ch.Ack(1, false)
//
// The caller must close the channels first, then their owner, then the engine.
//
// # Guarantees
//
// In each of its queues, a message is ready, unacked or gone. It stays unacked until it is acked,
// nacked or rejected, or its channel closes. A requeued message returns to its original position.
//
// A persistent message is stored for durable queues, and every message is stored for quorum queues.
// Confirmed(seq, true) is called when the message is on disk for all those queues, as defined by
// package store. A message that is not stored is confirmed immediately.
//
// A confirmed, stored message is delivered until it is acked, dead-lettered or dropped because of its
// queue's arguments, even after a crash. An ack that had not reached the disk at the time of a crash
// is lost, and the message is delivered again, marked as redelivered. A dead letter is stored before
// the original is removed, so a crash may duplicate it but never loses it.
//
// Each delivery is recorded on disk. After a crash, messages that were unacked are marked as
// redelivered, and the delivery counts towards x-delivery-limit. A message that crashes the process
// is therefore not delivered forever.
//
// # Ordering
//
// Messages of the same priority that one goroutine publishes to a queue are delivered in publishing
// order. A requeued message is delivered before the messages behind it. Dead letters keep the order
// in which they left the queue. The highest-priority consumers that can take a message are served
// round-robin. A message that cannot be read from disk for more than a second is overtaken.
//
// # Concurrency and memory
//
// Queues, channels and consumers have no goroutines. Messages are delivered during whichever call
// makes that possible: Publish, Ack, Consume or Resume. There are two exceptions. A queue with expiry
// or unreadable messages has a timer. A queue with more than one batch of dead letters has a goroutine
// until they are sent; Publish waits if too many are pending, and Close waits for all such goroutines.
//
// Out and Confirmer are called with locks held, first the queue's and then the channel's. They must
// not block or call the engine.
//
// Purge and the methods that change the durable topology wait for the disk. Publish waits only if
// the disk is far behind. Delivering a message whose body is not in memory takes one disk read.
//
// A message on disk needs 32 bytes of memory. Its contents are also cached, up to Options.BodyMemory
// for all messages together. When the cache is full, new messages are not cached, because they are
// needed last. Messages that exist only in memory count towards Limits.TransientBytes. Above that
// limit the engine calls OnBlocked, and the server must stop reading from publishers.
//
// To test code that uses the engine, open an in-memory engine, inside a testing/synctest bubble if
// the test depends on time.
//
// # Differences from RabbitMQ
//
// A quorum queue is a classic queue with a delivery count and a delivery limit. A requeued message
// returns to its original position, not behind the messages requeued before it. With reject-publish,
// the queue rejects messages exactly at its limit, not one message later, and accepts them again as
// soon as there is room.
//
// Replies sent through direct reply-to wait for a slow consumer, whereas RabbitMQ may drop them.
package engine

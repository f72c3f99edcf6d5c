// Package embedded is an in-process AMQP 0-9-1 broker. `magne-actors run` starts it when no broker is
// configured. It behaves like RabbitMQ 3.10, so any RabbitMQ client can use it, and a program can
// switch to RabbitMQ by changing the URL.
//
//	b, err := embedded.Open(embedded.Options{Dir: dir})
//	defer b.Close()
//	go b.Serve(ctx, listener) // for any client in any language
//	nc, err := b.Dial(ctx)    // for a client in this process, without a socket
//
// The broker is a single process on one machine. It has no clustering, management HTTP API, policies
// or streams. Quorum queues can be declared, but are not replicated. Transactions are refused (reply
// code 540), and the only virtual host is "/". docs/reference/embedded.md lists all differences.
//
// # Guarantees
//
//   - A persistent message in a durable queue is confirmed only after it has been synced to disk for
//     every queue it was routed to. With Options.Fsync above 0, confirms are faster, but a power
//     failure loses the newest messages.
//   - An unroutable mandatory message is returned before it is confirmed.
//   - Confirms are combined into as few basic.ack and basic.nack frames as possible. No sequence
//     number is confirmed twice.
//   - Errors have RabbitMQ's reply codes, and its texts where clients depend on them. A channel error
//     closes only that channel.
//   - When a connection ends, its unacked messages return to their queues in their original order.
//     The same holds for stored messages after a restart.
//   - Options.Limits bounds the memory that a client can make the broker use. A consumer that stops
//     reading gets no more deliveries once its connection's send buffer is full. The broker stops
//     reading from a client that does not read its replies. Partly received messages are limited too.
//     Publishers are blocked when memory or disk space runs out, as with RabbitMQ's alarms.
//   - After any other failed write, the broker stores nothing more and closes the channel of
//     Broker.Failed. Close it then; the next Open recovers all confirmed messages.
//
// # Goroutines
//
// Each connection has a reader goroutine, which handles the client's requests, a writer goroutine,
// and a heartbeat timer. Queues, channels and consumers have no goroutines. Serve and Close wait for
// the goroutines of their connections. Close takes at most a few seconds, however the clients behave.
//
// # Authentication
//
// Without Options.Users, only the user guest with the password guest can connect, and only from a process
// on this machine that runs as the broker's user, as root or as one of Options.LocalUsers. That holds for
// every listener, also for TLS and Unix sockets. A client whose user cannot be found is refused.
//
// Passwords are given as argon2id or bcrypt hashes; see HashPassword. A failed login is logged with the
// user and address. After five wrong passwords, an address may try one a second. For TLS, wrap the
// listener with tls.NewListener.
//
// # Testing
//
// A test that needs a broker can open one without a Dir, which takes about a millisecond. Faults
// injects failures: it can drop connections, cancel consumers, block publishers, delay confirms and
// close channels.
package embedded

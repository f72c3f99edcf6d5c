// Package publisher publishes messages from Go programs. It reconnects and resends when the
// connection to the broker is lost.
//
//	p, err := publisher.New(publisher.Options{Dialer: amqp.Dialer{URL: url, OneConnection: true}})
//	...
//	defer p.Close(ctx)
//	err = p.Send(ctx, "orders", &task.Message{Name: "ship", Args: args})
//
// [Publisher.Publish] waits for the broker's confirm. [Publisher.Async] is faster, because it waits
// only for room in the window of pending publications. [Publisher.Send] encodes and publishes a job,
// immediately or after a delay ([In], [At]). [Publisher.Call] also waits for the task to finish and
// returns its result.
//
// # Guarantees
//
// Each publication gets exactly one result: it was accepted, or an [*Error] says why not. All
// messages are published as mandatory and with confirms. Accepted means that the broker has confirmed
// the message and routed it to at least one queue, or, with Options.SpoolDir, that it is fsynced to
// disk. After an error that wraps [broker.ErrUnknown], the message may have arrived. After any other
// error it has not.
//
// The Publisher replaces a lost session, with a backoff that grows from 100 ms to 30 s. It then
// resends the unconfirmed messages with the same message id, and gives a UUID to any message that has
// no id. A message can therefore arrive twice, and consumers can detect duplicates by the id. A
// message that the broker refuses, for example because a queue is full, is retried with the same
// backoff until its context ends. An unroutable or invalid message fails immediately.
//
// Messages to one exchange arrive in the order in which Async returned, even if they are resent. The
// order is not kept:
//   - for messages that the broker has refused;
//   - for messages sent while a live session reopens its connection for publishing;
//   - for messages that go through the spool;
//   - for a message that was in flight during four lost connections. It is then sent on its own, so
//     that a message that makes the broker disconnect cannot block the others.
//
// At most Options.Window publications are pending. When the window is full, Publish and Async wait
// until there is room or their context ends, which provides backpressure. They also wait while the
// broker blocks publishers during a memory or disk alarm, or fail immediately with [ErrBlocked] if
// Options.FailBlocked is set.
//
// # The spool
//
// With Options.SpoolDir, a message that the broker cannot accept is written to that directory,
// fsynced, and reported as [Spooled]. This happens:
//   - when the broker is unreachable or blocks publishers for longer than Options.SpoolAfter;
//   - when the broker has refused the message twice;
//   - when the message is still pending as the context of Close ends.
//
// Spooled messages are published once there is a session: by this Publisher, by the next one that
// uses the directory, or by `magne-actors run` or `magne-actors spool flush`. Delayed messages are
// not spooled, because their delay would only start when the broker is back. Messages that do not fit
// in the spool wait for the broker. See docs/operations.md#disk-spool.
//
// # Implementation
//
// One goroutine owns the session and all pending publications, and makes its decisions in a pure
// state machine (internal/sendqueue). It never blocks. A second goroutine passes publications to the
// session, which can block while its window is full or the broker is not reading. That call is
// interrupted when the publication's context ends. Neither goroutine runs the caller's code. If a
// dialer or session panics, only that session is lost.
package publisher

// Package sendqueue publishes messages to a broker that may be temporarily unavailable, and reports
// the result of each.
//
//	q := sendqueue.New(sendqueue.Options{Window: 1000, Backoff: backoff})
//	over := q.Use(session) // call Use again with a new session when this one ends
//	...
//	err := q.Put(ctx, sendqueue.Batch{Publications: messages, Done: func(r sendqueue.Result) { ... }})
//	...
//	late := q.Close(ctx)
//	err = session.Close(ctx)
//
// [Queue.Put] takes a batch of one or more publications, such as all the messages that the broker
// must confirm before a delivery is acked. A batch gets one result, when each of its publications has
// been confirmed, has been spooled or has failed.
//
// The caller dials and closes the sessions. When a session is lost, the unconfirmed messages are
// resent on the next one, in their original order and with the same message ids. Refused messages are
// retried after a backoff. With [Options].Once, each message gets a single attempt, for callers that
// handle failures themselves.
//
// If there is a spool, it stores the messages that the broker does not accept. A message that was
// sent just before an alarm may still reach the broker. Its spooled copy is therefore held back until
// the broker has confirmed the message or no longer can. A spooled copy is also held back until the
// caller calls [Result].Release.
//
// # Implementation
//
// One goroutine, the event loop, owns all publications. It makes its decisions in a pure state
// machine (tracker.go, session_state.go) and never blocks. A second goroutine, the sender, passes
// publications to the session, which can block while its window is full or the broker is not reading.
// The sender is interrupted when a publication's context ends.
//
// To test code that uses a Queue, give it a session from internal/test/fakebroker.
package sendqueue

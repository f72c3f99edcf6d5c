// Package task defines tasks and the handlers that run them. It has no third-party dependencies, so a
// program that only defines handlers stays small.
//
// A Message is one job to run. A Codec (package codec) decodes it from the body that a publisher
// sent. A Mux finds the Handler by task name and runs it inside the middleware:
//
//	mux := task.NewMux()
//	mux.Use(timing)
//	mux.Handle("resize", task.Func(func(ctx context.Context, a ResizeArgs) error {
//		return resize(ctx, a)
//	}))
//
// # Outcomes
//
// A handler's return value decides what happens to the message:
//
//   - nil: success; the message is acknowledged.
//   - Retry(err, after): run it again after that delay, without using up an attempt.
//   - Discard(err): never run it again; put it in the dead-letter queue.
//   - any other error: a failed attempt. The pool's retry policy decides.
//
// A panic is a failed attempt, with a *PanicError. A message is discarded if its task has no handler
// or its arguments do not fit a Func handler, because a retry would not help. OutcomeOf classifies an
// error by these rules.
//
// A task can return a result to a waiting caller: see FuncResult and Return.
//
// A retry policy can match the kind of an error: see ErrorKind and WithKind.
//
// # Guarantees
//
// Mux.Run calls the handler in the caller's goroutine and returns when the handler returns. The Mux
// adds no goroutine, queue, lock or allocation, and Run is safe for concurrent use. Run always
// returns, unless the handler calls runtime.Goexit (as t.FailNow does), after which only deferred
// functions run. Package actors settles such a task from a deferred function.
//
// Delivery is at least once, so a handler may run more than once for one message and should be
// idempotent.
//
// # Testing
//
// Testing a Handler needs no broker: call Handle with a Message that has Name and Args set, and check
// the error with OutcomeOf.
package task

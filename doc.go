// Package magne sends and runs background jobs in a few lines of Go. examples/go-first is a complete
// program:
//
//	type Hello struct {
//		Name string `json:"name"`
//	}
//
//	var hello = magne.Job[Hello]{Name: "hello"}
//
//	m, err := magne.Start(ctx, magne.Options{}, hello.Do(func(_ context.Context, h Hello) error {
//		log.Println("hello", h.Name)
//		return nil
//	}))
//	...
//	id, err := hello.Send(ctx, m, Hello{Name: "Ada"})
//	...
//	err = m.Stop(ctx) // running jobs finish first
//
// A [Job] defines the queue, the task name and the argument type in one place, which senders and
// workers share. [Start] returns once every queue exists, so no job is sent to a missing queue.
// Without a URL, Start runs an embedded broker, and there is nothing to install. A process that only
// sends passes the Job itself to Start instead of hello.Do(...).
//
// A [Func] is a Job with a result that the sender can wait for. A handler sends child jobs through
// [OnSuccess], and a [Chain] runs several jobs in sequence. [InTx] sends a job as part of a database
// transaction.
//
// Delivery is at least once: a handler may run twice for one message. The handler's return value
// decides the outcome, as described in [github.com/magne-actors/magne-actors/task]: nil is success,
// an error is a failed attempt, task.Discard dead-letters the job, and task.Retry runs it again
// later. task.Current returns the job's id and attempt number.
//
// Related packages:
//
//   - instance: Start with a data directory, job records, the commands and the web UI
//   - metrics, control: add Prometheus metrics, the health check, the commands and the web UI to
//     your own program; magnetest: tests without a broker, or with an in-memory one
//   - actors: the underlying runtime, with all its options; supervisor: OTP-style supervision trees
//   - task: messages, handlers, the mux, outcome errors; task/codec: message formats; task/builtin
//     and task/httptask: handlers that need no code
//   - broker: the interface to a message broker; broker/amqp: the client for RabbitMQ and other AMQP
//     brokers; broker/publisher: publishing with reconnects; broker/embedded: the embedded broker;
//     broker/brokertest: conformance tests for broker implementations
//   - config: the parser of magne.yaml
//
// docs/internals/architecture.md follows one delivery through the code and explains the design.
package magne

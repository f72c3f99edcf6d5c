// Package magne sends jobs and runs them, in a few lines of Go. examples/go-first is
// a whole program:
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
// A [Job] is the one place that names the queue, the task and its arguments; who sends
// and who runs share it. [Start] returns when every queue is there, so that nothing is sent
// into the void. Without a URL there is a broker inside the process: nothing to install.
// A process that only sends gives Start the Job itself in place of hello.Do(...).
//
// A [Func] is a Job with a result, for which the sender can wait. A handler sends jobs to
// [OnSuccess], and a [Chain] runs several, one after the other.
//
// Delivery is at least once: a handler may run twice for one message. How it ends is how
// [github.com/magne-actors/magne-actors/task] has it: nil is done, an error is a failed
// attempt, task.Discard gives up, task.Retry puts off, and task.Current has the id and the
// attempt.
//
// Where the rest is:
//
//   - metrics, control: a program of one's own with the metrics, `magne-actors tree`, why
//     and top of the product; magnetest: tests without a broker, or with one in memory
//   - actors: the runtime below, with all its options; supervisor: OTP supervisors, the tree
//   - task: messages, handlers, the mux, outcome errors; task/codec: body formats;
//     task/builtin and task/httptask: handlers without code
//   - broker: the seam to a message broker; broker/amqp: the client of RabbitMQ and its like;
//     broker/publisher: publishing over lost connections; broker/embedded: a broker inside
//     the process; broker/brokertest: what an implementation must pass
//   - config: magne.yaml, as the program magne-actors reads it
//
// docs/architecture.md follows one delivery through the code, and says why it is as it is.
package magne

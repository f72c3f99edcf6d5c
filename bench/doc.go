// Command bench runs the benchmarks of magne-actors. It starts the servers that it needs.
//
// # Comparison with other task queues
//
//	go run ./bench compare [-work empty,sleep] [-only magne-go,river] [-runs 3]
//	go run ./bench report
//
// compare gives the same workload to several task queues, called targets, and treats each as a black
// box (targets*.go). plan.go decides which runs are still needed and in which order, and trial_run.go
// performs one. Each task records its own completion time (internal/tally). report turns the results
// into tables and plots. The Python and Node.js programs are in the folder apps, asynq and River are
// in peers, the Go guide's program is in embedded, and the Go worker with optional features is in
// features. The task of the workload oneshot is in oneshot. results/README.md describes the method.
//
// # The runtime's overhead
//
//	go run ./bench noop [-n 100000] [-runs 3]
//	go run ./bench noop -vs plain [-runs 9]
//
// noop compares magne-actors with a plain AMQP client, on N messages of 100 bytes in a durable quorum
// queue and handlers that do nothing. -vs plain compares three configurations of magne-actors: without
// retries and dead-lettering, with both configured but unused, and with a spool as well.
//
// Each run gets a new queue, which is filled before timing starts, and a new process, so that CPU
// time and memory belong to one system only. Timing starts before the connection is opened and ends
// when the last settlement is written to the broker. The systems take turns, and the reported figures
// are medians. A run fails if messages remain in its queue or dead-letter queue, or if the number of
// deliveries in flight exceeded the high watermark.
//
// # Other questions
//
// brokers measures the publish rate, memory and startup time of the embedded broker and RabbitMQ.
// delay measures what a delayed message costs RabbitMQ. fleet measures the CPU time and network
// traffic per rate-limited task, with one schedule and with many. stop measures the shutdown time of
// an instance with Python workers. backlog measures what a backlog of limited jobs costs, and how long
// other tasks wait behind it or behind keys that an API refuses. With -rows schedules, it measures
// 100,000 schedules in the job store.
// prefetch compares the fixed prefetch of declare: existing with the adaptive one.
// backup measures what `magne-actors backup` costs a busy instance.
// sends -against DIR compares the time of each way of sending with that in another checkout, such as the last release.
// batches measures what the Python SDK's batched gains, for a simulated model and for inserts into PostgreSQL.
//
// # Output
//
// The result is a table on stdout. With -o json, stdout gets one object per line and the table goes
// to stderr. Progress goes to stderr. The exit status is 0 for success, 1 for failure, 2 for a usage
// error and 3 if no broker is available. docs/benchmarks.md has the results and explains them.
package main

// Command bench runs the benchmarks of magne-actors. It starts the servers that it needs.
//
// # Comparison with other task queues
//
//	go run ./bench compare [-work empty,sleep] [-only magne-go,river] [-runs 5]
//	go run ./bench report
//	go run ./bench apps [-n TASKS] [-workers 2]
//
// compare gives the same workload to several task queues, called targets, and treats each as a black
// box (targets.go). plan.go decides which runs are still needed, and trial_run.go performs one. Each
// task records its own completion time (tally.go). report turns the results into tables and plots.
// apps compares only Celery and Dramatiq, with empty tasks. The Python programs are in the folder
// apps; asynq and River are in peers.
//
// # Comparison with a plain AMQP client
//
// These scenarios instrument the measured process to count settlements and check the watermarks:
//
//	go run ./bench noop [-n 100000] [-runs 3]
//	go run ./bench latency [-n 10000] [-high 1000 -low 400]
//	go run ./bench noop -vs plain [-runs 9]
//	go run ./bench stop [-workers 8] [-runs 5]
//	go run ./bench fleet [-instances 20] [-schedules 2000] [-for 1m]
//
// noop measures the runtime's overhead, with N messages of 100 bytes in a durable quorum queue and
// handlers that do nothing. latency is the benchmark of the Python project magne: tasks sleep for 1,
// 3, 5 or 10 s, and as many run concurrently as the high watermark allows. -vs plain compares three
// configurations of magne-actors: without retries and dead-lettering, with both configured but
// unused, and with a spool as well. stop measures the shutdown time of an instance with Python
// workers. fleet measures the CPU time and network traffic per rate-limited task, with one schedule
// and with many. -h lists the other scenarios.
//
// Each run gets a new queue, which is filled before timing starts, and a new process, so that CPU
// time and memory belong to one system only. Timing starts before the connection is opened and ends
// when the last settlement is written to the broker. Both systems get the same messages and sleep
// times in the same order. The systems take turns, and the reported figures are medians. A run fails
// if messages remain in its queue or dead-letter queue, or if the number of deliveries in flight or
// of running handlers exceeded the high watermark.
//
// # Output
//
// The result is a table on stdout. With -o json, stdout gets one object per line and the table goes
// to stderr. Progress goes to stderr. The exit status is 0 for success, 1 for failure, 2 for a usage
// error and 3 if no broker is available. docs/benchmarks.md has the results and explains them.
//
// Calculations and formatting are pure functions with golden tests. One test runs everything with
// small inputs.
package main

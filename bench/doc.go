// Command bench measures magne-actors, on servers of its own.
//
// # Beside other task queues
//
//	go run ./bench compare [-work empty,sleep] [-only magne-go,river] [-runs 5]
//	go run ./bench report
//	go run ./bench apps [-n TASKS] [-workers 2]
//
// compare gives the same work to programs that it knows nothing of but how to start them
// (contenders.go). plan.go decides which runs are due, lane.go makes one, and the tasks
// themselves tell when they were done (tally.go). report makes tables and plots of the runs.
// apps is the rows of Celery and Dramatiq for empty tasks. The Python programs are in apps,
// asynq and River in peers.
//
// # Beside the plain client
//
// These look inside the measured process, at its settlements and its watermarks:
//
//	go run ./bench noop [-n 100000] [-runs 3]
//	go run ./bench latency [-n 10000] [-high 1000 -low 400]
//	go run ./bench noop -vs plain [-runs 9]
//	go run ./bench stop [-workers 8] [-runs 5]
//	go run ./bench fleet [-instances 20] [-schedules 2000] [-for 1m]
//
// noop is what the runtime costs: N messages of 100 bytes in a durable quorum
// queue and handlers that do nothing. latency is magne's benchmark: tasks that
// wait 1, 3, 5 or 10 s, as many of them at once as the watermark allows.
// With -vs plain magne-actors is measured beside itself: without retries and
// dead-lettering, with both configured and unused, and with a spool as well. stop is
// how long an instance with Python processes takes to end. fleet is the CPU time and
// the traffic of a throttled task, with one schedule and with many. -h lists the others.
//
// Each run has a fresh queue, which is full before the clock starts, and a fresh
// process, so that processor time and memory are of one system only. The clock
// goes from before the connection is opened to the last settlement that was
// written to the broker. Both systems get the same messages and the same
// waiting times in the same order. The runs of the systems alternate; the
// figures are medians. A run fails unless its queue and its dead-letter queue
// are empty afterwards, and when more deliveries were in flight, or more
// handlers ran at once, than high allows.
//
// stdout gets a table, or with -o json one object a line (the table goes to
// stderr then); progress goes to stderr. Exit status: 0 measured, 1 failed,
// 2 usage, 3 no broker. docs/benchmarks.md has figures and how to read them.
//
// To test code here: the arithmetic and the output are pure functions with
// golden tests; one test runs everything small.
package main

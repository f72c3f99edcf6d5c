// Command features runs and sends empty Go jobs with one feature turned on, for `go run ./bench
// compare`, which builds and starts it. It is a separate program because the span exporter and the
// database drivers would add to the memory of the plain Go worker.
//
//	features NAME work CONCURRENCY
//	features NAME feed
//
// NAME is plain, events, calls, chains, priorities, fair, throttle, tracing, store or no-store.
// work runs jobs until it is killed.
// feed reads batches of jobs from stdin, as ../feed.go describes. The environment variables
// BENCH_URL, BENCH_QUEUE and BENCH_TALLY name the broker, the queue and the file of completion times,
// and BENCH_STORE is the URL of the job store.
package main

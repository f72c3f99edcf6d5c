// Command embedded is the program of the Go guide, for `go run ./bench compare`, which builds and
// starts it. It contains the broker, runs the jobs, and also sends them. It is a separate program
// because the package instance would add to the memory of the other Go workers.
//
//	embedded [-concurrency N]
//
// It reads batches of jobs from stdin, as ../feed.go describes, and runs until SIGTERM. The environment
// variables BENCH_WORK and BENCH_TALLY name the workload and the file of completion times.
package main

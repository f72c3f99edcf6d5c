// Package workercheck is the conformance test for the worker protocol MWP/1. It runs a worker program
// through a series of checks and reports each result. `magne-actors worker check` is its command.
//
//	report, err := workercheck.Run(ctx, workercheck.Options{Command: []string{"python3", "worker.py"}})
//	...
//	for _, row := range report.Rows {
//		fmt.Println(row.Result, row.Name, row.Detail)
//	}
//
// # What is checked
//
// Only the protocol is checked: an error reply from a task is as valid as a result. One of the
// worker's tasks is run about a dozen times with the arguments from Options, so choose one that is
// safe to run. A fast task cannot show whether the worker interrupts it on a cancel, only that each
// cancelled task gets one reply.
//
// # Guarantees
//
// Run starts a few worker processes, one at a time, with the environment from Options. When it
// returns, they and all their child processes have exited. No behaviour of a worker makes Run panic,
// and each check ends within a few Timeouts. Run blocks until it is done or its context ends.
//
// A report always has every check, in the same order. A check that cannot be made is skipped, with
// the reason.
//
// The package works only on Linux, like process mode.
package workercheck

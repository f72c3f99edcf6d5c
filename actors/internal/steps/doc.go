// Package steps carries out the durable steps of one run of a job. It makes all decisions for workers in
// every language, and knows nothing about pools, routers or brokers.
//
// When a task makes its first request, the caller creates a [Run] with [New]. [Run.Do] then answers each
// request on the task's goroutines. The first one reads what earlier runs have recorded. Do blocks while the
// store is unavailable, until the task's context ends. [Results] blocks likewise, and nothing else does.
//
// When the handler has returned, the caller calls [Run.End]. If that returns waits, the caller suspends the
// job: it publishes the child jobs, and then gives the store the waits and [Run.RowsOfSuspension]. A Run has no
// goroutine, and needs no closing.
//
// A job whose task was not durable when it recorded its first step has four exceptions from the rules:
//   - The error of a step reaches the task, and is not recorded; see Run.fail.
//   - A signal fills the one wait of its name; see Run.waitForFirstSignal.
//   - The first open wait suspends the run, which then starts no function; see Run.isSuspended.
//   - Child jobs are sent only by the last run, which the caller ensures; see [Run.Durable].
//
// A test needs only its own [Job] and [Store].
package steps

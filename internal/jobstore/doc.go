// Package jobstore keeps a record of each job in SQLite or PostgreSQL: its state, progress and result.
// The record also makes the job's id an idempotency key, and carries a request to cancel the job.
// docs/internals/store.md describes the design.
//
// Package store is the part that applications see. A *store.Store converts to a *Store and back. That package
// repeats [Options], [Filter], [Record] and a few other structs, so a new field goes into both.
//
// The package imports no database driver. The caller opens the database, and closes it after the runtime has
// stopped.
//
// Requests and commands use [Store.Get], [Store.Wait], [Store.Cancel], [Store.Signal] and
// [Store.List]. Each blocks until the database has answered or its context ends.
//
// The runtime uses the rest. It calls [Store.Claim] before each attempt, [Store.Renew] while the
// task runs, and [Store.Finish] before it acks the message. [Store.Run] writes claims and outcomes
// in batches, and deletes expired records. For a job with steps, the runtime also calls
// [Store.LoadSteps], [Store.RecordStep], [Store.Suspend] and [Store.ResumeDue].
//
// No transaction spans more than one statement. Every change of a record raises its version, and a
// claim succeeds only if the version is still the one that it has read.
//
// To test code that uses a Store, give it an SQLite file in a temporary directory.
package jobstore

// Package store keeps a record of each job in SQLite or PostgreSQL: its state, progress and result.
// The record also makes the job's id an idempotency key, and carries a request to cancel the job.
// docs/store.md is the manual.
//
// The package imports no database driver. Open the database with the driver of your choice, pass it
// to [Open], and put the Store into magne.Options or actors.Options. The caller closes the database
// after the runtime has stopped.
//
// Applications and operators use [Store.Get], [Store.Wait], [Store.Cancel], [Store.Signal] and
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
package store

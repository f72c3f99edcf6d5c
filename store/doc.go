// Package store keeps a record of each job in SQLite or PostgreSQL: its state, progress and result.
// The record also makes the job's id an idempotency key, and carries a request to cancel the job.
// docs/store.md is the manual.
//
// The package imports no database driver. Open the database with the driver of your choice, pass it
// to [Open], and put the Store into magne.Options or actors.Options. The caller closes the database
// after the runtime has stopped.
//
// Applications read and change records with magne.Status, magne.Wait, magne.Cancel, magne.Signal,
// magne.List and magne.Counts. These ask an instance, so a program that only calls them needs no Store.
//
// To test code that uses a Store, give it an SQLite file in a temporary directory.
package store

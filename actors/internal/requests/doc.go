// Package requests answers the requests about jobs that programs and commands send to jobstore.Queue: to read,
// await, signal, cancel, replace, list and count jobs, and to report what a command has done with messages.
// docs/reference/store.md describes their format.
//
// [NewMux] returns their handlers, which the caller runs in an ordinary pool with [Slots] slots. A handler blocks
// until the store has answered. If its context has a [Call], an error goes into the reply. Otherwise the request is
// retried or discarded like any other job.
//
// The package has no goroutine, and only reads the instance's pools. A test calls a handler with a store in
// SQLite and a context of its own.
package requests

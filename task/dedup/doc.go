// Package dedup uses a shared store to keep a task from running in two processes concurrently, and
// from running again after it is done. Within one process the runtime already does this; see package
// actors.
//
//	mux.Use(dedup.New(store, dedup.Options{}))
//
// # Guarantees
//
// While a message's handler runs, Begin returns Running for its key to all other callers. After the
// handler has succeeded, Begin returns Done for as long as the store keeps the key. The lease is
// renewed while the handler runs. If it cannot be renewed, or another process has taken it because
// this one was suspended for longer than the lease, the handler's context is cancelled with
// [ErrLostLease].
//
// This is not exactly-once execution. If a process dies after the handler's side effect but before
// Done, the task runs again when the lease expires. A side effect happens exactly once only if it is
// in the same transaction as the done mark, which package dedup/sqlstore supports. For side effects
// outside a database, use the fencing token from [TokenOf]. It increases with each holder of the key,
// so a service that remembers the largest token it has seen can reject a holder whose lease has
// expired.
//
// Messages without an ID are not deduplicated.
//
// # Testing
//
// [Memory] is an in-process Store.
package dedup

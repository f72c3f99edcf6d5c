// Package sqlstore implements [dedup.Store] with an SQL table, using database/sql and the caller's
// driver. It can also mark a task as done in the same transaction as the task's changes.
//
//	store := sqlstore.New(db, sqlstore.Options{Dialect: sqlstore.Postgres})
//	err := store.Create(ctx) // or a migration of yours with store.Schema()
//
// # Guarantees
//
// [Store.Once] runs a function and marks its key in one transaction. Of several concurrent calls for
// one key, only one commits, whichever process crashes, provided that the database keeps committed
// data. The function's changes therefore reach the database exactly once. No lease is needed.
//
// As a dedup.Store, the table measures leases with the database's clock (the server's, for
// PostgreSQL), so the clients' clocks may differ. If that clock is set forward, leases expire early
// by the same amount, and two processes may run a task concurrently.
package sqlstore

// Package pooler lets statements work behind a connection pooler in transaction mode, such as
// PgBouncer, which loses the named prepared statements that pgx uses by default. It imports no driver,
// so it also works with a database that a Go program has opened itself.
// [DB.QueryPrepared] prepares a statement as long as that works.
//
// It also overrides the defaults with which our statements would fail: an isolation level above read
// committed in PostgreSQL, and the lack of a busy timeout in SQLite. If PostgreSQL refuses a further
// connection, a statement waits for one that the pool already has.
//
// The methods of a [DB] block like those of sql.DB, and are safe for concurrent use. The caller closes
// the sql.DB.
package pooler

// Package failover gets a connection pool away from a PostgreSQL server that has become read-only. It
// imports no driver, so it also works with a database that a Go program has opened itself.
package failover

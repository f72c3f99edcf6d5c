// Package instance runs a Go program's jobs as `magne-actors run` runs those of a worker program. Jobs and
// their records are kept in the directory magne-data, the web UI is served on a local address, and the
// commands find the program when they are run in its directory.
//
// [Run] blocks until SIGTERM or SIGINT. A program that does other work as well calls [Start] and
// [Instance.Stop]. The variables MAGNE_BROKER_URL and MAGNE_STORE_URL move it to RabbitMQ and PostgreSQL;
// docs/reference/go.md lists the others.
//
// A web process that only sends passes its jobs to [Start] without handlers, and can mount [Instance.UI].
// examples/go-web has such a process and its worker.
//
// This package links the drivers modernc.org/sqlite and pgx. To choose your own, use magne.Start with the
// packages store and control. In tests, use package magnetest.
package instance

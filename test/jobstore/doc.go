// Package jobstore tests the job store together with the runtime and with whole programs, on real SQLite and
// PostgreSQL. It also tests stored databases, PgBouncer, and faults of the database.
//
// The store's conformance tests are in internal/test/storetest, and the tests of internal/jobstore run them.
// This package runs them only with lib/pq and go-sqlite3, which the main module does not depend on.
package jobstore

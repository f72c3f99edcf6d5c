// Package e2e contains the end-to-end tests. They build magne-actors and control it from outside,
// through its command line, signals, control socket and a real broker.
//
// Among other things, they check that:
//
//   - no job is lost and no acked job runs again after a graceful shutdown, a forced shutdown, a kill
//     or a broker failure;
//   - malformed messages go to the dead-letter queue and do not block other messages;
//   - the names in testdata/contract.md, which users' scripts read, do not change.
//
// The helpers are in internal/test/instance. Tests wait for an observable condition, with a timeout,
// and never sleep for a fixed time. Under -race the binary is also built with the race detector.
//
// Under -short, the tests that start the program are skipped.
// Without RabbitMQ, tests that need it are skipped, or fail when CI=true; see internal/test/testenv.
package e2e

// Package durable has the rules of durable tasks that the runtime, the Go SDK and the fakes share: a task's
// requests, the rows that record its steps, the order of steps and signals, what a replay forgets, and the
// limits on backoff and child jobs. It imports only the standard library.
package durable

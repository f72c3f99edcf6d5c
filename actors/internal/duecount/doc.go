// Package duecount counts messages that wait in the broker's delay queues until they are due.
//
// All pools share the delay queues, and the broker cannot tell whose messages are in them without
// reading each one. So a pool counts the retries and deferred jobs that it sends there.
//
// A Counter is safe for concurrent use. It never blocks for longer than it takes to go through its
// buckets, of which there are a few hundred at most.
package duecount

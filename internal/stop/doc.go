// Package stop decides whether the result of a task counts after the task was told to stop.
//
// A task that was told to stop may have returned early, and its return does not say so. Whatever runs a
// task therefore finds the [Reason] that the task was given, and lets it judge the task's outcome and its
// durable steps. docs/reference/workers.md has the rules for users, and test/contract checks them for each
// kind of worker. Nothing here blocks or has state.
package stop

// Package stop decides what counts of the work that a task ends after it was told to stop.
//
// A task that was told to stop may have returned early, and its return does not say so. Whatever runs a
// task therefore finds the [Reason] that the task was given, and lets it judge the task's outcome and its
// durable steps. docs/workers.md has the rules for users, and test/contract checks them for each kind of
// worker. Nothing here blocks or has state.
package stop

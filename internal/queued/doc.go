// Package queued tells the job store about the jobs that a sender publishes, so that they have records while they
// are queued. docs/reference/store.md describes the requests.
//
// A sender calls [Reporter.Prepare] before it publishes jobs whose ids the application has chosen, and
// [Reporter.Record] after the broker has confirmed any jobs. Both block for the replies, and neither fails: the jobs
// run without records too. The package starts no goroutine. Tests give [NewReporter] a function that answers requests.
package queued

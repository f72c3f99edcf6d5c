// Package queued tells the job store about the jobs that a sender publishes, so that they have records while they
// are queued, and so that a job is not sent if an earlier one with its id would keep it from running.
// docs/reference/store.md describes the requests.
//
// A sender calls [Reporter.Prepare] before it publishes jobs, leaves out those that then have a [Job.Refusal], and calls
// [Reporter.Record] after the broker has confirmed the others. Both block for the replies, and neither fails: the jobs
// run without records too. The package starts no goroutine. Tests give [NewReporter] a function that answers requests.
package queued

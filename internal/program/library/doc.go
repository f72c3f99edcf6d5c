// Package library gives a Go program the health check, the control API and the web UI that
// `magne-actors run` has. The public packages control and instance are built on it.
//
// Such a program has no magne.yaml, so this package generates one for the commands that connect to the
// broker themselves.
//
// A process that only sends jobs gets a [Sender] instead of a [Server]. It is a client of the fleet and not a
// member, so it never becomes the leader, answers a request about a job, or decides which job store counts.
package library

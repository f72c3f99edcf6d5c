// Package eventmark defines the header that distinguishes an event from a job.
//
// An event is a message whose whole body is the only argument of a task. A pool with events adds the header on
// arrival, so the codec, the job store and commands can read the message without knowing the pool. All functions
// are pure.
package eventmark

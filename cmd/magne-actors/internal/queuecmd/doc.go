// Package queuecmd implements the commands that send, inspect and change messages: publish, queue,
// dlq (dead letters), delayed (jobs that are not due yet) and spool (messages stored on disk while
// the broker is unavailable).
//
// This package handles flags, prompts, progress and output. Package messages does the scanning and
// changing of queues. A command blocks until it is done, its --timeout expires or a signal arrives.
//
// Each constructor returns a command for one execution. Tests pass their own term.Env.
package queuecmd

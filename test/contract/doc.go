// Package contract checks that a job is done only if its work was done. Every kind of worker must pass it.
//
// It crosses each kind with each reason for which a task is stopped, and with each reaction of the task. The
// expected outcomes come from the table in docs/reference/workers.md. Each job is the first step of a chain,
// and is judged by the lines that its task has written and by the result that the next step has received.
//
// To add a kind, port the function work of tasks_test.go, and add an entry in kinds_test.go. A new reason
// needs an entry in reasons_test.go and a row of that table. kindsInCI in that file limits what CI runs.
package contract

// Package job encodes jobs and replies as messages. It defines the options that a message can carry
// besides the task name and arguments. docs/reference/messages.md describes the format for publishers.
//
// An option that a worker may safely ignore is an AMQP property or a header. An option that it must
// not ignore is also listed in [HeaderNeeds], and the message then has the content type
// [ContentType]. A consumer that lacks the feature dead-letters the message
// instead of running it incorrectly.
//
// [Publication] builds the message for a job, whether an application or a task sends it. [Next]
// builds the next step of a chain. The package has no state and never blocks.
package job

// Package queueargs validates and parses the optional arguments of queues and consumers, such as
// x-message-ttl, x-max-length and x-priority, and the expiration property of messages.
//
//	policy, err := queueargs.Declare(queueargs.Declaration{Name: "q", Durable: true, Args: args})
//	...
//	err = queueargs.Equivalent(existing, received, false) // for a repeated declaration
//
// The package has no state and does no I/O. It accepts and rejects the same values as RabbitMQ 3.10,
// with the same error texts, except that it rejects streams as an unknown queue type. Errors have the
// type *routing.Error and, unless documented otherwise, the code wire.CodePreconditionFailed.
//
// As in RabbitMQ, unknown arguments are ignored, and arguments that belong to another queue type are
// rejected.
package queueargs

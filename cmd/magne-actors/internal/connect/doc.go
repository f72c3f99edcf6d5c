// Package connect locates what a command works on: a configuration, its broker, or a running
// instance. It defines the flags that select them, and adds an exit status and advice to connection
// failures.
//
// [WithBroker] connects, runs a function and disconnects; a caller of [Broker.Connect] must close
// Admin itself. [Broker.All] gets the queue details that AMQP does not report from RabbitMQ's
// management API or from the process that runs the embedded broker. [AddInstanceFlags] provides a
// client of the control API, which connects anew for each call.
package connect

// Package connect finds what a command works on: a configuration, its broker, a running
// instance. It has the flags that say which one is meant, and gives the failure to reach
// it an exit status and a hint.
//
// [WithBroker] connects for the time of a function, with the command's --timeout and until
// a signal, and closes the connection; whoever calls [Broker.Connect] closes Admin. What
// AMQP cannot tell of a queue is asked of RabbitMQ's management API, or of the process that
// has the embedded broker ([Broker.All]). [AddInstanceFlags] returns a client of the control
// API, which connects with each call.
package connect

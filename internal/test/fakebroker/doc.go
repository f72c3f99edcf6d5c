// Package fakebroker is an in-memory implementation of the interfaces of package broker, for tests.
// It starts no goroutines and uses timers only for delayed messages, so it works inside a
// testing/synctest bubble. It counts settlements and records each one that a real broker would have
// rejected.
//
// A message published to a delay exchange reaches its queue after its delay. For every other message
// the exchange is ignored and the routing key is the queue's name.
//
// Nothing is stored on disk, and a queue is created when it is first named.
package fakebroker

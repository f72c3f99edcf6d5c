// Package fleet makes one of the instances that share a virtual host: they have a leader, a
// state, schedules that fire once, and commands that reach all. It needs nothing but the broker.
//
// A [Member] is an instance in its fleet; a [Client] is an operator who gives commands.
//
// # The leader
//
// All members consume one queue with a single active consumer, and who gets a delivery from it
// leads. It publishes on the connection that it leads by. The broker passes the queue on only
// when that is dead, so a leader that wakes up after its time can do nothing.
//
// The state is a message in the same queue, which the leader holds without an ack: the next
// leader gets it with the queue. To change it, the leader publishes another and acks the old one
// after the confirm. Then it sends all members a copy, from which they restore a state that the
// broker has lost. Members report what they have every 5 s, and are gone after 25 s without.
//
// A task of a schedule is confirmed before the state says so. A leader that dies in between has
// it sent twice, with the same id.
//
// # What blocks
//
// [Member.Run] blocks until its context ends, and connects again by itself. Its one goroutine
// owns all that a member and a leader know, and never waits for the broker: confirms come to it
// as events. The other methods of a Member do not block. Who dials a Client closes it.
//
// # Testing
//
// It runs with the embedded broker in a synctest bubble; see rig_test.go.
package fleet

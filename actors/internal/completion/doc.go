// Package completion decides what follows a finished job, up to the settlement of its message.
//
// The order is always the same: wait for the delay of a retry, publish the retry, the dead letter or
// the follow-up jobs, write the outcome to the job store, reply to the caller, and ack. A [Plan] says
// which of these a job needs. The router reports each [Event] to [State.Next], and carries out the
// [Step] that it returns.
//
// A State is a plain value. It reads no clock, does no I/O and never blocks. When a delivery is lost,
// the router keeps the State, and the redelivery continues from it.
package completion

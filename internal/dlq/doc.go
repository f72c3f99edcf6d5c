// Package dlq interprets dead letters. It reads their headers ([Read]), groups them by error
// ([Normalize], [Groups]), filters them ([Filter]), builds the copies that replay them ([Replay]) or
// put them back in a dead-letter queue ([Copy]), and encodes them for files ([Encode]).
//
// The package does no I/O, reads no clock and never modifies a message. Its functions are safe for
// concurrent use. Headers may have any type and depth; a header of an unexpected type counts as
// absent. A copy never contains headers that only a broker may set. [Decode] restores exactly what
// Encode wrote, including binary data and the AMQP types of header values.
package dlq

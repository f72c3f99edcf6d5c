// Package redelivery deduplicates redelivered messages. It remembers the results of runs whose ack
// may not have reached the broker.
//
// A [Key] identifies one intended run of a message, and [Sum] hashes the message's content. The
// caller reports each ack and each lost consumer to a [Memory]. For a redelivery, the Memory returns
// the stored result if the task need not run again. It reads no clock and is not safe for concurrent
// use.
package redelivery

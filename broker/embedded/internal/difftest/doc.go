// Package difftest contains only tests, which compare the embedded broker with RabbitMQ 3.10.
//
// Each test runs a random sequence of operations against both brokers, on several channels of two
// connections. The result of each operation, the deliveries, and the final contents of the queues
// must be the same.
//
//	go test ./broker/embedded/internal/difftest -run TestSameAsRabbitMQ
//	MAGNE_DIFF_SEQUENCES=10000 go test ...       # default: 50, or 20 for quorum queues
//	go test ... -rapid.seed=1234                 # repeat a failed sequence
//
// After each operation, the test waits for all its effects: it makes a round trip on every channel
// and reads the counts of every queue, until nothing changes any more. It uses its own client, built
// on package wire, because a client that reads in a separate goroutine loses the order of the frames
// on a channel.
//
// Only deterministic behaviour is compared. All consumers on a channel use the same queue, because
// RabbitMQ's queues run concurrently, and deliveries from two queues can reach a channel in any
// order.
package difftest

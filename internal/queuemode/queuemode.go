package queuemode

import "github.com/magne-actors/magne-actors/broker"

// AsItIs reports whether q is used with whatever arguments it has on the broker, so that q.Args says nothing about it.
func AsItIs(q *broker.Queue) bool {
	return q.Declare == broker.DeclarePassive || q.Declare == broker.DeclareExisting
}

// CreatesOwnObjects reports whether a pool of q creates its dead-letter queue and the delay queues.
func CreatesOwnObjects(q *broker.Queue) bool {
	return q.Declare == broker.DeclareCreate || q.Declare == broker.DeclareExisting
}

// HasSingleConsumer reports whether q is declared with a single active consumer.
func HasSingleConsumer(q *broker.Queue) bool { return q.Args["x-single-active-consumer"] == true }

// KeepsSubscription reports whether a pool of q must not replace its consumer or return a message while nothing fails.
// A new subscription activates the standby of a single active consumer, and each return counts towards a delivery
// limit. Another application's queue may have both. events is true if the pool accepts events.
func KeepsSubscription(q *broker.Queue, events bool) bool {
	return q.Declare == broker.DeclareExisting || q.Declare == broker.DeclarePassive && events || HasSingleConsumer(q)
}

// FixedPrefetch returns the default prefetch count of a pool that keeps its subscription and runs that many tasks
// concurrently, which is more than one. That keeps the rate of tasks of 5 to 50 ms with the broker 5 ms away. More
// would help shorter ones, but long tasks would use up the ack timeout while they wait.
func FixedPrefetch(tasks int) int { return 2 * tasks }

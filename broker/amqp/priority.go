package amqp

import (
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
)

// PriorityQueue describes a durable work queue with priorities from 0 to most, where higher
// priorities are delivered first. It is a classic queue, the only type that supports this on every
// broker, so it is not replicated and has no delivery limit. If most is 0, the result is a
// [QuorumQueue].
func PriorityQueue(name string, most uint8) broker.Queue {
	q := QuorumQueue(name)
	if most > 0 {
		q.Priorities = most
		q.Args = map[string]any{
			"x-queue-type":              "classic", // explicit, because the virtual host may have a different default
			"x-max-priority":            int32(most),
			"x-dead-letter-exchange":    DeadExchange,
			"x-dead-letter-routing-key": name,
		}
	}
	return q
}

// lackingPriorities describes how the broker fails to support the priorities of q, or returns "" if
// it supports them. The broker would report no error, because a quorum queue has no argument for
// priorities.
func lackingPriorities(q *broker.Queue, server amqp091.Table) string {
	product, _ := server["product"].(string)
	version, _ := server["version"].(string)
	switch {
	case q.Priorities == 0 || q.Args["x-queue-type"] != "quorum":
		return ""
	case product != rabbitMQ || !atLeast(version, [2]int{4, 0}):
		return "this broker's quorum queues have no priorities"
	case !atLeast(version, [2]int{4, 3}):
		return "this broker's quorum queues have two priority levels: they deliver two messages of priority 5 or above for each message of priority 0 to 4"
	}
	return "this broker's quorum queues treat a missing priority as 4, and priority 0 is sent as missing, so such a message is delivered before priorities 1 to 3"
}

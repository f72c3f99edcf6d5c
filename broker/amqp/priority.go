package amqp

import (
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
)

// PriorityQueue describes a durable work queue with the priorities 0 to most, of which the
// highest goes first. It is a classic queue, the one kind that does so on every broker: it is
// not replicated and has no delivery limit. With most 0 it is a [QuorumQueue].
func PriorityQueue(name string, most uint8) broker.Queue {
	q := QuorumQueue(name)
	if most > 0 {
		q.Priorities = most
		q.Args = map[string]any{
			"x-queue-type":              "classic", // the virtual host may have another default
			"x-max-priority":            int32(most),
			"x-dead-letter-exchange":    DeadExchange,
			"x-dead-letter-routing-key": name,
		}
	}
	return q
}

// lackingPriorities says how a broker falls short of the priorities of q, or is empty. It
// would not say so itself: a quorum queue has no argument for them.
func lackingPriorities(q *broker.Queue, server amqp091.Table) string {
	product, _ := server["product"].(string)
	version, _ := server["version"].(string)
	switch {
	case q.Priorities == 0 || q.Args["x-queue-type"] != "quorum":
		return ""
	case product != rabbitMQ || !atLeast(version, [2]int{4, 0}):
		return "its quorum queues have none"
	case !atLeast(version, [2]int{4, 3}):
		return "its quorum queues have two: for each message of 0 to 4 they deliver two of 5 and above"
	}
	return "its quorum queues give a message without a priority 4, and priority 0 is sent as none: such a message goes before those with 1 to 3"
}

// Package deadletter builds dead letters: the messages that a queue publishes to its dead-letter
// exchange when a message is rejected, expires, or exceeds a length or delivery limit.
//
//	letter, err := deadletter.New(deadletter.Death{
//		Reason: deadletter.Expired, Queue: "work", Time: now,
//		Exchange: "tasks", Key: "a.b", Props: props,
//	}, deadletter.Target{Exchange: "dead"})
//	for _, q := range route(letter.Exchange, letter.Key, letter.ExtraKeys) {
//		if !letter.Cycle(q.Name) {
//			enqueue(q, letter.Props)
//		}
//	}
//
// The package has no state and does no I/O. It sets the same headers as RabbitMQ 3.10: x-death
// records in which queues, why and how often the message was dead-lettered, and x-first-death-reason,
// x-first-death-queue and x-first-death-exchange record the first time. New does not modify the
// properties passed to it, and its result shares no memory with them.
package deadletter

package combination

import (
	"slices"

	"github.com/rabbitmq/amqp091-go"
)

// eventID is the message id of all events.
const eventID = "constant"

// useEvents sends two of three jobs of the batches as events, unless they need an id or another property of a job.
func (g *generator) useEvents() {
	g.set("events: on_event")
	g.changes = append(g.changes, func(j *job) {
		for _, batch := range g.batches {
			if slices.Index(batch, j)%3 > 0 {
				j.event = !j.outbox && j.expires == 0 && j.next == nil && j.Children == nil && j.unique == ""
				j.call = j.call && !j.event
			}
		}
		j.gzip = j.gzip && j.event // our senders do not compress, so every compressed message is an event
	})
}

// encodeEvent writes an event with an id and a header that the pool must ignore.
func encodeEvent(m *amqp091.Publishing, j *job) {
	m.MessageId = eventID
	m.Headers["x-attempt"] = int32(9)
	m.Body = marshal(object{"arguments": arguments(j), "tenant": j.tenant})
}

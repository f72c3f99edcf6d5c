package broker

import (
	"maps"
	"strings"
)

// Headers that concern messages which return to their queue.
const (
	// HeaderReturns is the number of returns that the broker no longer counts, because
	// the message was published again since.
	HeaderReturns = "x-magne-returns"
	// HeaderSuspect marks a message that may have killed an instance. A consumer with
	// [Source.Republish] never returns such a message in place.
	HeaderSuspect = "x-magne-suspect"
	// HeaderRoute holds the exchange and the routing key, as the first two strings of a list,
	// with which a republished message first reached its queue. See [Delivery.RestoreRoute].
	HeaderRoute = "x-magne-route"
)

// The counters that a quorum queue adds to a message it delivers again.
const (
	headerDeliveryCount = "x-delivery-count"
	headerAcquiredCount = "x-acquired-count" // RabbitMQ 4.3 and later
)

// Returns is how often the message has returned to its queue: [HeaderReturns] plus the
// broker's own count. On a queue that does not count, a redelivery counts as one.
func (d *Delivery) Returns() int {
	n := counter(d.Headers[HeaderReturns])
	if d.Redelivered { // on a first delivery, a counter was copied from another message
		n += max(1, counter(d.Headers[headerDeliveryCount]), counter(d.Headers[headerAcquiredCount]))
	}
	return n
}

// counter reads a header that counts something. Anything but a positive integer is 0.
func counter(header any) int {
	var n int64
	switch v := header.(type) {
	case int:
		n = int64(v)
	case int32:
		n = int64(v)
	case int64:
		n = v
	}
	return int(max(0, min(n, 1<<29)))
}

// Republication returns a copy of the message for the end of its queue, where the broker
// counts its deliveries from zero. The copy goes through the default exchange and has the
// route of the original in [HeaderRoute]. It keeps the body, properties and headers, except
// for the user id (the broker refuses another user's), CC and BCC (they would route the
// copy to other queues too), the broker's counters and [HeaderReturns].
//
// Its Headers are never nil, and the caller may change them. The copy of a delivery with
// [HeaderDropped] lacks the headers of the original.
func (d *Delivery) Republication() *Publication {
	p := &Publication{Properties: d.Properties, RoutingKey: d.Queue, Body: d.Body}
	p.User = ""
	p.Headers = make(map[string]any, len(d.Headers)+1)
	maps.Copy(p.Headers, d.Headers)
	maps.DeleteFunc(p.Headers, func(name string, _ any) bool {
		switch strings.ToLower(name) {
		case "cc", "bcc", headerDeliveryCount, headerAcquiredCount, HeaderReturns:
			return true
		}
		return false
	})
	if d.Exchange != "" || d.RoutingKey != d.Queue {
		p.Headers[HeaderRoute] = []any{d.Exchange, d.RoutingKey}
	}
	return p
}

// RestoreRoute gives a republished message the exchange and routing key of the original,
// and removes [HeaderRoute]. A broker's client calls it before it hands the delivery on.
// Any publisher can set that header, so the result does not prove where a message came from.
func (d *Delivery) RestoreRoute() {
	route, _ := d.Headers[HeaderRoute].([]any)
	if len(route) < 2 {
		return
	}
	delete(d.Headers, HeaderRoute)
	if d.Exchange != "" || d.RoutingKey != d.Queue {
		return // the message has been routed again since, for example as a dead letter
	}
	d.Exchange, _ = route[0].(string)
	d.RoutingKey, _ = route[1].(string)
}

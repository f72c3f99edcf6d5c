package broker

import (
	"maps"
	"strings"
)

// Headers of messages that have been requeued or republished.
const (
	// HeaderReturns marks a republished message as one that has been delivered before. It counts
	// the returns before the job was last deferred, and is 0 after a consumer has republished it.
	HeaderReturns = "x-magne-returns"
	// HeaderSuspect marks a message that is suspected of crashing an instance. Each redelivery of it
	// counts as a crash, so a consumer with [Source.Republish] never requeues it.
	HeaderSuspect = "x-magne-suspect"
	// HeaderRoute preserves the original exchange and routing key of a republished message, as the
	// first two strings of a list. See [Delivery.RestoreRoute].
	HeaderRoute = "x-magne-route"
)

// Counters that a quorum queue adds to a redelivered message.
const (
	headerDeliveryCount = "x-delivery-count"
	headerAcquiredCount = "x-acquired-count" // RabbitMQ 4.3 and later
)

// Returns reports how often the message has been requeued: [HeaderReturns] plus the broker's own
// count. If the queue keeps no count, a redelivery counts as one.
func (d *Delivery) Returns() int {
	n := counter(d.Headers[HeaderReturns])
	if d.Redelivered { // on a first delivery, any counter was copied from another message
		n += max(1, counter(d.Headers[headerDeliveryCount]), counter(d.Headers[headerAcquiredCount]))
	}
	return n
}

// DefaultDeliveryLimit is the delivery limit of a quorum queue from RabbitMQ 4.0 on, unless an argument
// or a policy sets another.
const DefaultDeliveryLimit = 20

// DeliveryLimit returns the delivery limit that q is declared with, or else [DefaultDeliveryLimit]. A
// policy may set a lower one, which a client cannot see.
func (q *Queue) DeliveryLimit() int {
	if n := counter(q.Args["x-delivery-limit"]); n > 0 && q.Declare != DeclarePassive && q.Declare != DeclareExisting {
		return n
	}
	return DefaultDeliveryLimit
}

// ReturnsLeft returns how often the message can still return to a queue with that delivery limit. A
// classic queue does not count returns, and RabbitMQ 4.3 counts only those that use up the limit.
func (d *Delivery) ReturnsLeft(limit int) int {
	if !d.Redelivered { // any counter was copied from another message
		return limit
	}
	return limit - counter(d.Headers[headerDeliveryCount])
}

// NearLimit reports whether the message has to be republished instead of requeued. A few returns are
// kept in reserve for crashes and lost connections.
func (d *Delivery) NearLimit(limit int) bool {
	const reserve = 5
	return d.ReturnsLeft(limit) <= min(reserve, limit/2, limit-1)
}

// counter returns the value of a counter header, or 0 if it is not a positive integer.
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

// Republication returns a copy of the message to publish to the end of its queue, where the broker
// counts its deliveries from zero. The copy goes through the default exchange and has the original
// route in [HeaderRoute]. It keeps the body, properties and headers, except for the user id (the
// broker refuses another user's id), CC and BCC (they would route the copy to other queues too), the
// broker's counters and [HeaderReturns].
//
// The copy's Headers are never nil, and the caller may modify them. If the delivery has
// [HeaderDropped], the copy lacks the original headers.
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

// RestoreRoute sets the exchange and routing key of a republished message back to those of the
// original, and removes [HeaderRoute]. A broker client calls it before passing the delivery on. Any
// publisher can set that header, so the result does not prove where a message came from.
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

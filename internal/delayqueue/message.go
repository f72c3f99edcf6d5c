package delayqueue

import (
	"maps"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// Postpone routes p through the delay queues so that it arrives in queue at the due time. If that
// time has passed, it only sets HeaderETA and HeaderQueue. It clones p.Headers before modifying them.
func Postpone(p *broker.Publication, queue string, due, now time.Time) {
	p.Headers = maps.Clone(p.Headers)
	if p.Headers == nil {
		p.Headers = map[string]any{}
	}
	p.Headers[HeaderETA] = due.UTC().Format(ETAFormat)
	p.Headers[HeaderQueue] = queue
	delete(p.Headers, HeaderLead) // it belongs to an earlier route
	if wait := due.Sub(now); wait > 0 {
		p.Exchange, p.RoutingKey = Route(wait, queue)
		p.Persistent = true
	}
}

// Delayed returns the destination queue of a publication that is routed through the delay queues. ok
// is false for any other publication.
func Delayed(p *broker.Publication) (queue string, ok bool) {
	queue, ok = p.Headers[HeaderQueue].(string)
	return queue, ok && strings.HasPrefix(p.Exchange, QueuePrefix)
}

// DelayOf returns the delay in the routing key of a publication, or 0 if it has none.
func DelayOf(p *broker.Publication) time.Duration {
	delay, _, _ := Parse(p.RoutingKey)
	return delay
}

// ReturnEarly shortens the route of a delayed message, so that it reaches its queue lead before it is
// due. Its consumer must wait for the rest of the time.
func ReturnEarly(p *broker.Publication, lead time.Duration) {
	delay, queue, routed := Parse(p.RoutingKey)
	if routed && lead > 0 {
		p.Exchange, p.RoutingKey = Route(delay-lead, queue)
		p.Headers[HeaderLead] = lead.Milliseconds()
	}
}

// clockMargin is how far the clocks of a publisher and a worker may differ before a message that is on
// time counts as early.
const clockMargin = 10 * time.Second

// Early returns how long a delivery still has to wait if it has left the delay queues before it was
// due, and otherwise 0. A policy with message-ttl causes that, because the shorter TTL wins.
func Early(d *broker.Delivery, now time.Time) time.Duration {
	if d.Exchange != DeliverExchange && !strings.HasPrefix(d.Exchange, QueuePrefix) {
		return 0
	}
	due, err := routeEnd(d)
	delay, _, routed := Parse(d.RoutingKey)
	// A message with more time left than its whole delay shows only that the clocks differ.
	if left := due.Sub(now); err == nil && routed && left > clockMargin && left <= delay {
		return left
	}
	return 0
}

// Arrival estimates when a message entered the delay queue from which it was delivered: when it left the
// previous delay queue, or else when it was published. It returns the zero time if the headers do not say.
func Arrival(d *broker.Delivery) time.Time {
	delay, _, routed := Parse(d.RoutingKey)
	if !routed {
		return time.Time{}
	}
	if isFirstQueue := strings.HasPrefix(d.Queue, DelayExchange(LevelsFor(delay)-1)); !isFirstQueue {
		return lastDeath(d)
	}
	return Entered(d)
}

// Entered estimates when a message was published to the delay queues. The result can be up to one Unit too early.
// It is the zero time if the message has not come through them, or if its headers do not say.
func Entered(d *broker.Delivery) time.Time {
	delay, _, routed := Parse(d.RoutingKey)
	end, err := routeEnd(d)
	if !routed || err != nil {
		return time.Time{}
	}
	return end.Add(-delay)
}

// routeEnd returns when a message is meant to leave the last delay queue.
func routeEnd(d *broker.Delivery) (time.Time, error) {
	text, _ := d.Headers[HeaderETA].(string)
	due, err := time.Parse(time.RFC3339, text)
	lead, _ := d.Headers[HeaderLead].(int64)
	return due.Add(-time.Duration(lead) * time.Millisecond), err
}

// lastDeath returns when a message was last dead-lettered, or the zero time.
func lastDeath(d *broker.Delivery) time.Time {
	deaths, _ := d.Headers["x-death"].([]any)
	if len(deaths) == 0 {
		return time.Time{}
	}
	death, _ := deaths[0].(map[string]any)
	at, _ := death["time"].(time.Time)
	return at
}

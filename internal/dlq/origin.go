package dlq

import (
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/eventmark"
	"github.com/magne-actors/magne-actors/internal/job"
)

// originOf returns the route with which a message was first published, or the zero route if that is unknown.
func originOf(d *broker.Delivery) job.Route {
	if mark := eventmark.Of(d.Headers); mark != nil {
		return job.Route{Exchange: mark.Get(eventmark.Exchange), Key: mark.Get(eventmark.RoutingKey)}
	}
	if route := lastRoute(d); route.IsExternal() {
		return route
	}
	origin, _ := job.Origin(d.Headers)
	return origin
}

// lastRoute returns the route that a message had before the broker dead-lettered it, or else its current one.
// The route by which a pool has published a dead letter does not count.
func lastRoute(d *broker.Delivery) (r job.Route) {
	list, _ := d.Headers[headerDeath].([]any)
	switch {
	case len(list) > 0:
		death, _ := list[0].(map[string]any)
		r.Exchange = text(death, "exchange")
		if keys, _ := death["routing-keys"].([]any); len(keys) > 0 {
			r.Key, _ = keys[0].(string)
		}
	case d.Headers[headerReason] == nil || d.Headers[headerQueue] == nil:
		r = job.RouteOf(d)
	}
	return r
}

package job

import (
	"strings"

	"github.com/magne-actors/magne-actors/broker"
)

// HeaderOrigin lists the exchange and the routing key with which a retry, a dead letter or a moved message was
// first published. A pool with events needs them if the message is replayed.
const HeaderOrigin = "x-magne-origin"

// Route is the exchange and the routing key of a message.
type Route struct{ Exchange, Key string }

// RouteOf returns the route by which d has reached its queue.
func RouteOf(d *broker.Delivery) Route { return Route{d.Exchange, d.RoutingKey} }

// IsExternal reports whether the exchange is an application's. Retries and replays never use such an exchange.
func (r Route) IsExternal() bool {
	return r.Exchange != "" && !strings.HasPrefix(r.Exchange, "magne.v1.")
}

// SetOrigin sets HeaderOrigin.
func SetOrigin(headers map[string]any, r Route) { headers[HeaderOrigin] = []any{r.Exchange, r.Key} }

// Origin returns the route in HeaderOrigin, and whether there is one.
func Origin(headers map[string]any) (r Route, ok bool) {
	list, _ := headers[HeaderOrigin].([]any)
	if len(list) != 2 {
		return r, false
	}
	r.Exchange, _ = list[0].(string)
	r.Key, ok = list[1].(string)
	return r, ok
}

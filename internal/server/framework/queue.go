package framework

import (
	"fmt"
	"slices"

	"github.com/magne-actors/magne-actors/config"
)

// declare configures the pool to declare its queue exactly as the application does, or the
// application's next declaration of that queue would fail. It sets only what differs from the codec's
// defaults.
func (p *pool) declare(a *App, name string) {
	at := slices.IndexFunc(a.Queues, func(q Queue) bool { return q.Name == name })
	if at < 0 {
		return
	}
	q, usual := &a.Queues[at], (&config.Pool{Queue: name, Codec: a.Framework}).BrokerQueue()
	for key, value := range q.Arguments {
		if n, ok := value.(float64); ok { // JSON decodes every number as float64
			value = int64(n)
		}
		if fmt.Sprint(value) == fmt.Sprint(usual.Args[key]) {
			continue
		}
		if p.Arguments == nil {
			p.Arguments = map[string]any{}
		}
		if text, ok := value.(string); ok {
			value = literal(text)
		}
		p.Arguments[key] = value
	}
	if q.Transient {
		p.Durable = new(bool)
	}
	if x := usual.Source(); q.Exchange != "" && (q.Exchange != x.Name || q.ExchangeType != x.Kind || q.RoutingKey != usual.BindingKey() || q.Transient) {
		p.Exchange = &exchange{literal(q.Exchange), "", literal(q.RoutingKey)}
		if q.ExchangeType != x.Kind {
			p.Exchange.Type = q.ExchangeType
		}
	}
}

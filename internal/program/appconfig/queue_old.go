package appconfig

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/magne-actors/magne-actors/broker"
)

// Queues holds the queues that an application consumes.
type Queues []Queue

// oldQueue is a queue as the Python package of release 0.3.0 describes it.
type oldQueue struct {
	Transient    bool           `json:"transient"`
	Arguments    map[string]any `json:"arguments"`
	Exchange     string         `json:"exchange"`
	ExchangeType string         `json:"exchange_type"` // empty for Dramatiq
	RoutingKey   string         `json:"routing_key"`
}

// UnmarshalJSON also accepts the descriptions of release 0.3.0, because a package in the user's
// PYTHONPATH takes precedence over the one in this program.
func (qs *Queues) UnmarshalJSON(text []byte) error {
	var all []struct {
		oldQueue
		Name     string    `json:"name"`
		Topology *Topology `json:"topology"`
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&all); err != nil {
		return err
	}
	var list Queues
	for _, q := range all {
		if q.Topology != nil {
			list = append(list, Queue{q.Name, *q.Topology})
			continue
		}
		// Dramatiq's .DQ and .XQ follow their main queue, and belong to its topology.
		if isMain := !strings.HasSuffix(q.Name, ".DQ") && !strings.HasSuffix(q.Name, ".XQ"); isMain || q.ExchangeType != "" || list == nil {
			list = append(list, Queue{Name: q.Name})
		}
		q.addTo(&list[len(list)-1].Topology, q.Name)
	}
	*qs = list
	return nil
}

func (q oldQueue) addTo(t *Topology, name string) {
	convertNumbers(q.Arguments)
	t.Queues = append(t.Queues, broker.Queue{Name: name, Durable: !q.Transient, Args: q.Arguments})
	if q.Exchange != "" {
		t.Exchanges = append(t.Exchanges, broker.Exchange{Name: q.Exchange, Kind: q.ExchangeType, Durable: true})
		t.Bindings = append(t.Bindings, broker.Binding{Exchange: q.Exchange, Key: q.RoutingKey, Queue: name})
	}
}

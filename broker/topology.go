package broker

// Topology is a set of exchanges, queues and bindings to declare together, see
// [Session.Apply].
type Topology struct {
	Exchanges []Exchange
	Queues    []Queue
	Bindings  []Binding
}

// Exchange describes an exchange.
type Exchange struct {
	Name    string
	Kind    string         // direct, topic, fanout or headers
	Durable bool           // survives a broker restart
	Args    map[string]any // exchange arguments, such as alternate-exchange

	AutoDelete bool // the broker deletes it when its last binding is gone
	Internal   bool // only other exchanges can publish to it
}

// Binding routes messages whose routing key matches Key from an exchange to a queue or to another
// exchange. Exactly one of Queue and ToExchange is set.
type Binding struct {
	Exchange, Key     string
	Queue, ToExchange string
	Args              map[string]any
}

// Destination returns the name of the queue or exchange that the binding routes to.
func (b *Binding) Destination() string {
	if b.ToExchange != "" {
		return b.ToExchange
	}
	return b.Queue
}

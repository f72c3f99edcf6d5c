// Package routing decides which queues a message goes to. It holds the exchanges and bindings, and
// follows RabbitMQ 3.10's rules for declaring, binding and deleting them.
//
//	t := routing.New[*Queue]()
//	t, _, err := t.Declare(routing.Exchange{Name: "logs", Type: "topic", Durable: true})
//	t = t.AddQueue("audit", q, true)
//	t, _, err = t.Bind(routing.Binding{Source: "logs", Destination: "audit", Key: "#.error"}, nil)
//	queues, ok := t.Route(nil, routing.Message{Exchange: "logs", Key: "db.error"})
//
// # Guarantees
//
// A Table is immutable. Each change returns a new Table that shares its unchanged parts with the old
// one, so publishers can route messages while other clients declare and bind. Nothing in this package
// blocks, locks or starts a goroutine. The owner of the current Table must serialize changes.
//
// A change takes time logarithmic in the size of the Table. Adding a binding to 10,000 existing ones
// takes about 20 µs, for every exchange type.
//
// Route returns each queue at most once. It does not allocate when a direct exchange, including the
// default exchange, routes a message only to queues.
//
// Errors have the type *Error, with RabbitMQ's reply codes and texts.
package routing

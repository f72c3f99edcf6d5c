package broker

import "context"

// Keeper is implemented by a Session whose broker may delete a queue, with its messages, when the
// queue has had no consumer for some time. RabbitMQ does that under a policy with the key expires.
type Keeper interface {
	// Keep regularly resets the idle time of the queues that list returns, without reading their
	// messages. It blocks until ctx or the session ends.
	Keep(ctx context.Context, list func() []Unconsumed)
}

// Unconsumed is a group of queues that must last although they have no consumer.
type Unconsumed struct {
	Queues []string
	// Binding, if not nil, exists only if the queues do. The group is skipped without it, because the
	// broker logs each request for a missing queue.
	Binding *Binding
}

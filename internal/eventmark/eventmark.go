package eventmark

import "strings"

// Header holds a Mark.
const Header = "x-magne-event"

// Mark is a table of strings. The task gets the entries whose keys begin with PropertyPrefix as headers.
type Mark map[string]any

// The keys of a Mark.
const (
	Task = "task"
	Body = "body" // Text or Base64; absent for JSON
	ID   = "id"   // the id that the pool has generated for the record of a unique event

	PropertyPrefix = "amqp-"
	Exchange       = PropertyPrefix + "exchange"
	RoutingKey     = PropertyPrefix + "routing-key"
	MessageID      = PropertyPrefix + "message-id"
)

// The formats of a body.
const (
	JSON   = "json"
	Text   = "text"
	Base64 = "base64"
)

// Of returns the mark in a message's headers, or nil.
func Of(headers map[string]any) Mark {
	m, _ := headers[Header].(map[string]any)
	return m
}

// Get returns the value of a key, or "".
func (m Mark) Get(key string) string {
	value, _ := m[key].(string)
	return value
}

// Identity distinguishes events with equal bodies. It is empty for a nil mark.
func (m Mark) Identity() string {
	if m == nil {
		return ""
	}
	return m.Get(RoutingKey) + "\x00" + m.Get(MessageID)
}

// RenamedPrefix is put before the name of a publisher's header for which IsShared is true, and of a
// header that says where the broker has dead-lettered the event before it arrived.
const RenamedPrefix = "x-magne-publisher-"

// IsReserved reports whether only the runtime uses a header name. A publisher can only have copied such a
// header from another message.
func IsReserved(name string) bool {
	return strings.HasPrefix(name, "x-magne-") || strings.HasPrefix(name, "magne-")
}

// IsShared reports whether the runtime uses a header name that a publisher may also use for its own purpose.
func IsShared(name string) bool {
	switch name {
	case "x-attempt", "x-reason", "x-error", "x-error-kind", "x-first-seen", "x-node", "x-queue", "x-autopsy", "x-traceback",
		"x-stripped", "x-replays", "x-replayed-at", "x-first-reason":
		return true
	}
	return false
}

// Death reports whether name is one of RabbitMQ's x-first-death-* and x-last-death-* headers, and whether it
// describes one of the runtime's own queues, such as a delay queue.
func Death(name string, headers map[string]any) (isDeath, inOwnQueue bool) {
	for _, prefix := range []string{"x-first-death-", "x-last-death-"} {
		if strings.HasPrefix(name, prefix) {
			queue, _ := headers[prefix+"queue"].(string)
			return true, strings.HasPrefix(queue, "magne.v1.")
		}
	}
	return false, false
}

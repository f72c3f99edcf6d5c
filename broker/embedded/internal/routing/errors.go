package routing

import (
	"fmt"
	"strings"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// Error is an AMQP error that refuses a client's request. Text is the explanation, to which
// wire.ReplyText prepends the name of the code.
type Error struct {
	Code uint16
	Text string
}

// Error returns the reply text that the client receives.
func (e *Error) Error() string { return wire.ReplyText(e.Code, e.Text) }

func errorf(code uint16, format string, args ...any) *Error {
	return &Error{Code: code, Text: fmt.Sprintf(format, args...)}
}

// The broker has only the virtual host "/", which RabbitMQ's error texts always mention.

// ExchangeText formats an exchange name as RabbitMQ does in error texts.
func ExchangeText(name string) string { return "exchange '" + name + "' in vhost '/'" }

// QueueText formats a queue name as RabbitMQ does in error texts.
func QueueText(name string) string { return "queue '" + name + "' in vhost '/'" }

// NoExchange returns the error for an exchange that does not exist.
func NoExchange(name string) *Error {
	return errorf(wire.CodeNotFound, "no %s", ExchangeText(name))
}

// NoQueue returns the error for a queue that does not exist.
func NoQueue(name string) *Error {
	return errorf(wire.CodeNotFound, "no %s", QueueText(name))
}

// ReservedName returns an error if the name of a new exchange or queue begins with the reserved
// prefix "amq.". kind is "exchange" or "queue".
func ReservedName(kind, name string) error {
	if strings.HasPrefix(name, "amq.") {
		return errorf(wire.CodeAccessRefused, "%s name '%s' contains reserved prefix 'amq.*'", kind, name)
	}
	return nil
}

// CleanName removes line breaks from a name. RabbitMQ does that when exchanges and queues are
// declared, bound or deleted, but not for publishing or consuming. The Table methods that declare,
// bind, unbind or delete an exchange call it themselves.
func CleanName(name string) string {
	if !strings.ContainsAny(name, "\r\n") {
		return name
	}
	return strings.NewReplacer("\r", "", "\n", "").Replace(name)
}

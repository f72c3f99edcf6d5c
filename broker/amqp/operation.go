package amqp

import (
	"fmt"
	"strings"
)

// operation describes a request to the broker. An error quotes its text, and takes its advice from the other fields.
type operation struct {
	text       string
	permission permission
	declares   object // empty unless the request is a declaration
	isOwn      bool   // it concerns one of the runtime's own queues or exchanges
}

func (o operation) String() string { return o.text }

type permission string

const (
	needsNothing      permission = ""
	needsConfigure    permission = "configure"
	needsRead         permission = "read"
	needsWriteAndRead permission = "write (on what is bound) and read (on the exchange)"
)

type object string

const (
	aQueue     object = "queue"
	anExchange object = "exchange"
)

// newOperation returns an operation whose text is format with the names of queues, exchanges and keys.
func newOperation(needs permission, format string, names ...string) operation {
	o := operation{permission: needs}
	args := make([]any, len(names))
	for i, name := range names {
		args[i] = name
		o.isOwn = o.isOwn || strings.HasPrefix(name, ownPrefix)
	}
	o.text = fmt.Sprintf(format, args...)
	return o
}

// declaring returns the operation that declares a queue or an exchange.
func declaring(kind object, name string) operation {
	o := newOperation(needsConfigure, "declare "+string(kind)+" %q", name)
	o.declares = kind
	return o
}

package routing

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// Types of exchanges.
const (
	Direct  = "direct"
	Fanout  = "fanout"
	Topic   = "topic"
	Headers = "headers"
)

// Exchange holds the properties of an exchange, as given in exchange.declare.
type Exchange struct {
	Name       string
	Type       string
	Durable    bool
	AutoDelete bool // deleted when the last binding from it is removed
	Internal   bool // receives messages only from other exchanges, not from publishers
	Args       wire.Table
}

// Alternate returns the value of the alternate-exchange argument, and whether it is set.
func (x Exchange) Alternate() (name string, ok bool) {
	name, ok = x.Args[alternateArg].(string)
	return name, ok
}

// Binding routes messages from an exchange to a queue or to another exchange. Two bindings are
// identical if they have the same source, destination, Key and Args.
type Binding struct {
	Source      string
	Destination string
	ToExchange  bool // Destination is an exchange
	Key         string
	Args        wire.Table
	// Durable reports whether the binding survives a restart, which requires both ends to be durable.
	// A Table sets it in results and ignores it in arguments.
	Durable bool
}

// Change lists everything that a deletion or unbind has removed.
type Change struct {
	Unbound []Binding  // the removed bindings, in unspecified order
	Deleted []Exchange // the deleted exchanges, including auto-deleted ones
}

// Table holds the exchanges, queues and bindings of a broker. Q is the caller's type for a queue. A
// Table is immutable: a method that changes it returns a new Table, or the same one if it fails or
// changes nothing.
type Table[Q comparable] struct {
	exchanges pmap[*exchange[Q]]
	queues    pmap[*queue[Q]]
}

// queue is a queue together with the bindings to it, which are keyed by sourceID.
type queue[Q comparable] struct {
	value   Q
	durable bool
	sources pmap[Binding]
}

const alternateArg = "alternate-exchange"

// New returns a Table with the default exchange and the predeclared amq.* exchanges.
func New[Q comparable]() *Table[Q] {
	t := &Table[Q]{}
	for _, x := range []Exchange{
		{Name: "", Type: Direct},
		{Name: "amq.direct", Type: Direct},
		{Name: "amq.fanout", Type: Fanout},
		{Name: "amq.headers", Type: Headers},
		{Name: "amq.match", Type: Headers},
		{Name: "amq.topic", Type: Topic},
		{Name: "amq.rabbitmq.trace", Type: Topic, Internal: true},
	} {
		x.Durable = true
		t.exchanges = t.exchanges.with(x.Name, newExchange[Q](x))
	}
	return t
}

// Predeclared reports whether the name is reserved for the exchanges that every broker has. They
// cannot be deleted and need not be stored.
func Predeclared(name string) bool {
	return name == "" || strings.HasPrefix(name, "amq.")
}

// Declare adds an exchange. If one with that name exists, created is false, and Declare fails unless
// the two are equivalent.
func (t *Table[Q]) Declare(x Exchange) (_ *Table[Q], created bool, err error) {
	switch x.Type {
	case Direct, Fanout, Topic, Headers:
	default:
		return t, false, errorf(wire.CodeCommandInvalid, "unknown exchange type '%s'", x.Type)
	}
	x.Name = CleanName(x.Name)
	if err := notDefault(x.Name); err != nil {
		return t, false, err
	}
	if old, ok := t.exchanges.get(x.Name); ok {
		return t, false, equivalent(&old.Exchange, &x)
	}
	if err := ReservedName("exchange", x.Name); err != nil {
		return t, false, err
	}
	if v, ok := x.Args[alternateArg]; ok {
		if _, ok := v.(string); !ok {
			return t, false, errorf(wire.CodePreconditionFailed, "invalid type '%s' for arg '%s' in %s",
				wire.TypeName(v), alternateArg, ExchangeText(x.Name))
		}
	}
	return &Table[Q]{exchanges: t.exchanges.with(x.Name, newExchange[Q](x)), queues: t.queues}, true, nil
}

func notDefault(name string) error {
	if name == "" {
		return errorf(wire.CodeAccessRefused, "operation not permitted on the default exchange")
	}
	return nil
}

// equivalent returns an error that describes the first difference between two declarations. It
// compares in RabbitMQ's order, so that it reports the same difference.
func equivalent(old, now *Exchange) error {
	refuse := func(field, difference string) error {
		return errorf(wire.CodePreconditionFailed, "inequivalent arg '%s' for %s: %s",
			field, ExchangeText(now.Name), difference)
	}
	if old.Type != now.Type {
		return refuse("type", "received '"+now.Type+"' but current is '"+old.Type+"'")
	}
	for _, f := range []struct {
		name     string
		old, now bool
	}{
		{"durable", old.Durable, now.Durable},
		{"auto_delete", old.AutoDelete, now.AutoDelete},
		{"internal", old.Internal, now.Internal},
	} {
		if f.old != f.now {
			return refuse(f.name, fmt.Sprintf("received '%t' but current is '%t'", f.now, f.old))
		}
	}
	if diff := wire.Inequivalence(alternateArg, old.Args, now.Args); diff != "" {
		return refuse(alternateArg, diff)
	}
	return nil
}

// Passive implements a passive exchange.declare. It returns nil if the exchange exists.
func (t *Table[Q]) Passive(name string) error {
	name = CleanName(name)
	if err := notDefault(name); err != nil {
		return err
	}
	if !t.exchanges.has(name) {
		return NoExchange(name)
	}
	return nil
}

// Lookup returns the exchange with the given name.
func (t *Table[Q]) Lookup(name string) (Exchange, bool) {
	if x, ok := t.exchanges.get(name); ok {
		return x.Exchange, true
	}
	return Exchange{}, false
}

// Exchanges yields all exchanges, sorted by name.
func (t *Table[Q]) Exchanges() iter.Seq[Exchange] {
	return func(yield func(Exchange) bool) {
		xs := maps.Collect(t.exchanges.all())
		for _, name := range slices.Sorted(maps.Keys(xs)) {
			if !yield(xs[name].Exchange) {
				return
			}
		}
	}
}

// Bindings yields the bindings from the exchange source, in unspecified order. It omits the implicit
// bindings of the default exchange.
func (t *Table[Q]) Bindings(source string) iter.Seq[Binding] {
	return func(yield func(Binding) bool) {
		x, ok := t.exchanges.get(source)
		if !ok {
			return
		}
		for _, b := range x.bindings.all() {
			if !yield(b) {
				return
			}
		}
	}
}

// Queue returns the queue with the given name.
func (t *Table[Q]) Queue(name string) (q Q, ok bool) {
	if n, ok := t.queues.get(name); ok {
		return n.value, true
	}
	return q, false
}

// Queues yields all queues in unspecified order.
func (t *Table[Q]) Queues() iter.Seq2[string, Q] {
	return func(yield func(string, Q) bool) {
		for name, n := range t.queues.all() {
			if !yield(name, n.value) {
				return
			}
		}
	}
}

// QueueCount returns the number of queues.
func (t *Table[Q]) QueueCount() int { return t.queues.n }

// AddQueue adds a queue, which must not exist yet. The default exchange routes to it from then on.
func (t *Table[Q]) AddQueue(name string, q Q, durable bool) *Table[Q] {
	return &Table[Q]{exchanges: t.exchanges, queues: t.queues.with(name, &queue[Q]{value: q, durable: durable})}
}

package routing

import (
	"strings"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// exchange is an exchange with its bindings and an index for matching messages against them. Only the
// index for the exchange's type is used: keys, all, words or matches.
type exchange[Q comparable] struct {
	Exchange
	alternate    string
	hasAlternate bool

	bindings pmap[Binding] // bindings from this exchange, by bindingID
	sources  pmap[Binding] // bindings to this exchange, by sourceID

	keys    pmap[targets[Q]]      // for a direct exchange: targets by routing key
	all     targets[Q]            // for a fanout exchange: all targets
	words   *topicNode[Q]         // for a topic exchange: a trie of the binding keys
	matches pmap[headersMatch[Q]] // for a headers exchange: conditions by bindingID
}

func newExchange[Q comparable](x Exchange) *exchange[Q] {
	n := &exchange[Q]{Exchange: x}
	n.alternate, n.hasAlternate = x.Alternate()
	return n
}

// target is the destination of a binding: a queue or an exchange.
type target[Q comparable] struct {
	queue Q
	name  string // the name, prefixed with "q" for a queue or "x" for an exchange
}

func (t *target[Q]) toExchange() (name string, ok bool) {
	return strings.CutPrefix(t.name, "x")
}

// targets is a set of destinations. It counts the bindings that lead to each, so that a destination
// is removed only with its last binding.
type targets[Q comparable] struct{ pmap[counted[Q]] }

type counted[Q comparable] struct {
	target[Q]
	n int
}

func (ts targets[Q]) with(to target[Q]) targets[Q] {
	c, _ := ts.get(to.name)
	return targets[Q]{ts.pmap.with(to.name, counted[Q]{target: to, n: c.n + 1})}
}

func (ts targets[Q]) without(to target[Q]) targets[Q] {
	c, ok := ts.get(to.name)
	switch {
	case !ok:
		return ts
	case c.n > 1:
		return targets[Q]{ts.pmap.with(to.name, counted[Q]{target: to, n: c.n - 1})}
	}
	return targets[Q]{ts.pmap.without(to.name)}
}

// with returns a copy of the exchange with a new binding added.
func (x *exchange[Q]) with(id string, b Binding, to target[Q]) *exchange[Q] {
	c := *x
	c.bindings = x.bindings.with(id, b)
	switch x.Type {
	case Direct:
		old, _ := x.keys.get(b.Key)
		c.keys = x.keys.with(b.Key, old.with(to))
	case Fanout:
		c.all = x.all.with(to)
	case Topic:
		c.words = x.words.with(splitKey(b.Key), to)
	case Headers:
		c.matches = x.matches.with(id, newHeadersMatch(b.Args, to))
	}
	return &c
}

// without returns a copy of the exchange with an existing binding removed.
func (x *exchange[Q]) without(id string, b Binding, to target[Q]) *exchange[Q] {
	c := *x
	c.bindings = x.bindings.without(id)
	switch x.Type {
	case Direct:
		old, _ := x.keys.get(b.Key)
		if left := old.without(to); left.n > 0 {
			c.keys = x.keys.with(b.Key, left)
		} else {
			c.keys = x.keys.without(b.Key)
		}
	case Fanout:
		c.all = x.all.without(to)
	case Topic:
		c.words = x.words.without(splitKey(b.Key), to)
	case Headers:
		c.matches = x.matches.without(id)
	}
	return &c
}

// bindingID returns a key that identifies a binding among those of its source exchange.
func bindingID(b *Binding) (string, error) {
	id := make([]byte, 0, 64)
	kind := byte('q')
	if b.ToExchange {
		kind = 'x'
	}
	id = appendName(append(id, kind), b.Destination)
	id, err := wire.AppendTable(appendName(id, b.Key), b.Args)
	return string(id), err
}

// appendName appends a name, prefixed with its length. One byte is enough, because names are AMQP
// short strings.
func appendName(dst []byte, name string) []byte {
	return append(append(dst, byte(len(name))), name...)
}

// sourceID returns a key that identifies a binding among all bindings to one destination. id is its
// bindingID.
func sourceID(source, id string) string {
	return string(appendName(nil, source)) + id
}

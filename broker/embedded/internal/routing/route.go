package routing

import (
	"slices"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// Message holds the parts of a message that routing depends on.
type Message struct {
	Exchange  string
	Key       string
	ExtraKeys []string // additional routing keys from the CC and BCC headers
	Headers   []byte   // the encoded header table, without its length prefix
}

// Publishable returns an error if the exchange does not exist or is internal, so that clients cannot
// publish to it.
func (t *Table[Q]) Publishable(name string) error {
	x, ok := t.exchanges.get(name)
	switch {
	case !ok:
		return NoExchange(name)
	case x.Internal:
		return errorf(wire.CodeAccessRefused, "cannot publish to internal %s", ExchangeText(name))
	}
	return nil
}

// Route appends the queues that a message is routed to, without duplicates, to dst. It reports false
// if the exchange does not exist.
func (t *Table[Q]) Route(dst []Q, m Message) ([]Q, bool) {
	if m.Exchange == "" {
		return t.routeDefault(dst, m), true
	}
	x, ok := t.exchanges.get(m.Exchange)
	if !ok {
		return dst, false
	}
	w := walk[Q]{table: t, message: m, base: len(dst), dst: dst}
	w.visit(x)
	for len(w.toVisit) > 0 {
		last := len(w.toVisit) - 1
		x := w.toVisit[last]
		w.toVisit = w.toVisit[:last]
		w.visit(x)
	}
	return w.dst, true
}

// routeDefault routes for the default exchange, where each routing key names a queue. As in RabbitMQ,
// this applies only to messages published directly to it. Used as an alternate exchange, the default
// exchange routes nothing.
func (t *Table[Q]) routeDefault(dst []Q, m Message) []Q {
	base := len(dst)
	if q, ok := t.queues.get(m.Key); ok {
		dst = append(dst, q.value)
	}
	for _, key := range m.ExtraKeys {
		if q, ok := t.queues.get(key); ok && !slices.Contains(dst[base:], q.value) {
			dst = append(dst, q.value)
		}
	}
	return dst
}

// walk holds the state of routing one message through exchanges that may be bound to each other.
type walk[Q comparable] struct {
	table   *Table[Q]
	message Message
	dst     []Q
	base    int // the original length of dst; routed queues start at this index

	toVisit []*exchange[Q] // exchanges still to visit
	seen    []string       // names of all exchanges ever added to toVisit
}

func (w *walk[Q]) visit(x *exchange[Q]) {
	matched := false
	switch x.Type {
	case Direct:
		matched = w.direct(x)
	case Fanout:
		matched = w.follow(x.all)
	case Topic:
		matched = w.topic(x)
	case Headers:
		for _, m := range x.matches.all() {
			if m.match(w.message.Headers) {
				matched = true
				w.reach(&m.to)
			}
		}
	}
	if !matched && x.hasAlternate {
		w.exchange(x.alternate)
	}
}

func (w *walk[Q]) direct(x *exchange[Q]) (matched bool) {
	ts, _ := x.keys.get(w.message.Key)
	matched = w.follow(ts)
	for _, key := range w.message.ExtraKeys {
		ts, _ := x.keys.get(key)
		matched = w.follow(ts) || matched
	}
	return matched
}

func (w *walk[Q]) topic(x *exchange[Q]) (matched bool) {
	var space [8]targets[Q]
	found := x.words.match(space[:0], w.message.Key)
	for _, key := range w.message.ExtraKeys {
		found = x.words.match(found, key)
	}
	for _, ts := range found {
		matched = w.follow(ts) || matched
	}
	return matched
}

// follow routes the message to all targets and reports whether there are any.
func (w *walk[Q]) follow(ts targets[Q]) bool {
	if ts.root == nil {
		return false
	}
	// A targets set has no duplicates, so if no queue has been routed yet, its queues can be appended
	// without checking for duplicates.
	w.followNode(ts.root, len(w.dst) == w.base)
	return true
}

func (w *walk[Q]) followNode(n *node[counted[Q]], first bool) {
	for i := range n.slots {
		s := &n.slots[i]
		if s.down != nil {
			w.followNode(s.down, first)
		} else if _, ok := s.val.toExchange(); first && !ok {
			w.dst = append(w.dst, s.val.queue)
		} else {
			w.reach(&s.val.target)
		}
	}
}

func (w *walk[Q]) reach(t *target[Q]) {
	if name, ok := t.toExchange(); ok {
		w.exchange(name)
	} else if !slices.Contains(w.dst[w.base:], t.queue) {
		w.dst = append(w.dst, t.queue)
	}
}

// exchange schedules a visit to the named exchange, unless the message has already reached it.
func (w *walk[Q]) exchange(name string) {
	if name == w.message.Exchange || slices.Contains(w.seen, name) {
		return
	}
	if x, ok := w.table.exchanges.get(name); ok {
		w.seen = append(w.seen, name)
		w.toVisit = append(w.toVisit, x)
	}
}

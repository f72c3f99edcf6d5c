package engine

import (
	"sync"
	"sync/atomic"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/routing"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// topology holds the exchanges, queues and bindings. mu serializes changes and is locked before any
// queue's lock. Publishers read table without locking.
type topology struct {
	e         *Engine
	mu        sync.Mutex
	table     atomic.Value // read it with loadTable
	nextID    uint32       // store id for the next new queue
	byStoreID sync.Map     // maps the store ids of durable queues to a queueRef
	deleting  sync.Map     // the *Queue by name, while its deletion from the journal is postponed; see deleteStored
	journal   journal
}

// loadTable returns the routing table that v holds.
//
// No field or method of this package's types may mention routing.Table. If one does, Go compiles the
// table's generic code again in every package that can reach an embedded.Broker, which takes about a
// second for each of them.
func loadTable(v *atomic.Value) *routing.Table[*Queue] { return v.Load().(*routing.Table[*Queue]) }

// DeclareExchange declares an exchange or, if passive is true, only checks that it exists. For a new
// durable exchange, it waits until the declaration is on disk.
func (tp *topology) DeclareExchange(spec ExchangeSpec, passive bool) error {
	if passive {
		return loadTable(&tp.table).Passive(spec.Name)
	}
	spec.Name = routing.CleanName(spec.Name)
	wait := &journalWrite{what: "cannot declare " + routing.ExchangeText(spec.Name)}
	err := changeTable(tp, wait, func(t *routing.Table[*Queue]) (*routing.Table[*Queue], error) {
		t, created, err := t.Declare(spec)
		if err == nil && spec.Durable && (created || tp.journal.unsaved[exchangeKey(spec.Name)] != nil) {
			tp.journal.putExchange(spec, wait)
		}
		return t, err
	})
	return err
}

// changeTable applies do to the routing table and waits until the journal writes are on disk. If the
// store rejects a write immediately, the table stays unchanged.
func changeTable(tp *topology, wait *journalWrite, do func(*routing.Table[*Queue]) (*routing.Table[*Queue], error)) error {
	tp.mu.Lock()
	t, err := do(loadTable(&tp.table))
	if err == nil && !wait.failed() {
		tp.table.Store(t)
	}
	tp.mu.Unlock()
	if err != nil {
		return err
	}
	return tp.awaitJournal(wait, nil)
}

// DeleteExchange deletes an exchange and its bindings. As in RabbitMQ, deleting an exchange that does
// not exist succeeds.
func (tp *topology) DeleteExchange(name string, ifUnused bool) error {
	wait := &journalWrite{what: "cannot delete " + routing.ExchangeText(routing.CleanName(name))}
	return changeTable(tp, wait, func(t *routing.Table[*Queue]) (*routing.Table[*Queue], error) {
		t, gone, err := t.DeleteExchange(name, ifUnused)
		if err == nil {
			tp.journalRemovals(gone, wait)
		}
		return t, err
	})
}

// BindExchange binds the exchange dst to the exchange src.
func (tp *topology) BindExchange(dst, src, key string, args wire.Table) error {
	return tp.bind(nil, routing.Binding{Source: src, Destination: dst, ToExchange: true, Key: key, Args: args})
}

// UnbindExchange removes a binding between exchanges. It succeeds if the binding does not exist.
func (tp *topology) UnbindExchange(dst, src, key string, args wire.Table) error {
	return tp.unbind(nil, routing.Binding{Source: src, Destination: dst, ToExchange: true, Key: key, Args: args})
}

// BindQueue binds a queue to an exchange.
func (tp *topology) BindQueue(o *Owner, queue, exchange, key string, args wire.Table) error {
	return tp.bind(o, routing.Binding{Source: exchange, Destination: queue, Key: key, Args: args})
}

// UnbindQueue removes a queue's binding. It succeeds if the binding does not exist.
func (tp *topology) UnbindQueue(o *Owner, queue, exchange, key string, args wire.Table) error {
	return tp.unbind(o, routing.Binding{Source: exchange, Destination: queue, Key: key, Args: args})
}

func (tp *topology) bind(o *Owner, b routing.Binding) error {
	b.Source = routing.CleanName(b.Source)
	b.Destination = routing.CleanName(b.Destination)
	wait := &journalWrite{what: "cannot bind to " + routing.ExchangeText(b.Source)}
	return changeTable(tp, wait, func(t *routing.Table[*Queue]) (*routing.Table[*Queue], error) {
		next, added, err := t.Bind(b, func(q *Queue) error { return q.checkOwner(o) })
		if err == nil && isDurableBinding(next, b) && (added || tp.journal.unsaved[bindingKey(b)] != nil) {
			tp.journal.putBinding(b, wait)
		}
		return next, err
	})
}

func (tp *topology) unbind(o *Owner, b routing.Binding) error {
	wait := &journalWrite{what: "cannot unbind from " + routing.ExchangeText(b.Source)}
	return changeTable(tp, wait, func(t *routing.Table[*Queue]) (*routing.Table[*Queue], error) {
		t, gone, err := t.Unbind(b, func(q *Queue) error { return q.checkOwner(o) })
		if err == nil {
			tp.journalRemovals(gone, wait)
		}
		return t, err
	})
}

// isDurableBinding reports whether both ends of a binding are durable.
func isDurableBinding(t *routing.Table[*Queue], b routing.Binding) bool {
	src, _ := t.Lookup(b.Source)
	if b.ToExchange {
		dst, _ := t.Lookup(b.Destination)
		return src.Durable && dst.Durable
	}
	q, _ := t.Queue(b.Destination)
	return src.Durable && q.durable
}

// journalRemovals deletes the removed durable bindings and exchanges from the journal.
func (tp *topology) journalRemovals(gone routing.Change, wait *journalWrite) {
	for _, b := range gone.Unbound {
		if b.Durable {
			tp.journal.delete(bindingKey(b), wait)
		}
	}
	for _, x := range gone.Deleted {
		if x.Durable {
			tp.journal.delete(exchangeKey(x.Name), wait)
		}
	}
}

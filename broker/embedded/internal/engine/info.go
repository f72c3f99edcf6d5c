package engine

import (
	"cmp"
	"slices"
)

// Queues returns a snapshot of every queue, sorted by name.
func (e *Engine) Queues() []QueueInfo {
	var all []QueueInfo
	for _, q := range loadTable(&e.table).Queues() {
		if info, ok := q.info(); ok {
			all = append(all, info)
		}
	}
	slices.SortFunc(all, func(a, b QueueInfo) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

func (q *Queue) info() (QueueInfo, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return QueueInfo{
		Name: q.name, Type: q.typeName(), Durable: q.durable, AutoDelete: q.autoDelete, Exclusive: q.owner != nil, Args: q.args,
		Ready: q.waiting(), Unacked: q.unacked - len(q.unreadable.messages), Consumers: len(q.consumers.all),
		Persistent: q.onDisk, Unwritten: q.unwritten, Unreadable: len(q.unreadable.messages),
		InMemory: q.inMemory, BodyBytes: q.readyBytes + q.unackedBytes,
	}, !q.deleted && !isDirectReplyTo(q.name)
}

// Stats returns a snapshot of the engine's totals.
func (e *Engine) Stats() Stats {
	s := Stats{
		Channels: int(e.channels.Load()), Consumers: int(e.consumers.Load()),
		MemoryBytes: e.memory.all.Load(), TransientBytes: e.memory.transient.Load(), Blocked: e.pressure.reason(),
		Published: e.published.Load(), Delivered: e.delivered.Load(), Acked: e.acked.Load(),
	}
	table := loadTable(&e.table)
	for x := range table.Exchanges() {
		s.Exchanges++
		for range table.Bindings(x.Name) {
			s.Bindings++
		}
	}
	for _, q := range e.Queues() {
		s.Queues++
		s.Ready += q.Ready
		s.Unacked += q.Unacked
	}
	if e.store != nil {
		st := e.store.Stats()
		s.LogBytes = st.Bytes
		s.Segments = st.Segments
		s.Syncs = st.Syncs
		s.Copied = st.Copied
	}
	return s
}

// OldestSegmentQueues returns the names of the queues whose messages keep the log from shrinking while the
// disk is full; see store.Store.OldestSegmentQueues.
func (e *Engine) OldestSegmentQueues() (names []string) {
	if e.store == nil {
		return nil
	}
	for _, id := range e.store.OldestSegmentQueues() {
		at, exists := e.byStoreID.Load(id)
		if exists && !slices.Contains(names, at.(queueRef).q.name) { // a queue has one id for each priority
			names = append(names, at.(queueRef).q.name)
		}
	}
	return names
}

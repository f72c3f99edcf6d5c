package engine

import (
	"slices"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
)

// This file keeps the messages that the store could not write. Their position is store.Nowhere, and they stay in
// memory until the store has written them and calls index.Moved.

// keepUnwritten implements store.Options.OnUnwritten.
func (x *index) keepUnwritten(u *store.Unwritten) {
	msg := &message{exchange: u.Exchange, key: u.Key, props: slices.Clone(u.Props), body: slices.Clone(u.Body), transient: true}
	_, msg.hasBCC = extraKeysOf(msg.props)
	for _, ref := range u.Refs {
		if at, ok := x.lookup(ref.Queue); ok {
			at.q.keepInMemory(at.pq, ref.Seq, msg)
		}
	}
}

func (q *Queue) keepInMemory(pq *priorityQueue, seq uint64, msg *message) {
	q.mu.Lock()
	defer q.mu.Unlock()
	ent := pq.at(seq)
	if ent == nil {
		return
	}
	q.e.store.Release(ent.loc)
	q.relocate(ent, store.Nowhere)
	if ent.state() == stateDead || ent.msg != nil && ent.msg.transient {
		return
	}
	q.releaseMessage(ent) // a cached copy does not count towards the memory limit
	ent.msg = msg
	q.inMemory++
	q.e.memory.hold(msg)
}

// readUnwritten implements store.Options.ReadUnwritten. It skips a message that is being dead-lettered, because
// its dead letter is written instead.
func (x *index) readUnwritten(ref store.Ref, m *store.Record) (count uint32, ok bool) {
	at, ok := x.lookup(ref.Queue)
	if !ok {
		return 0, false
	}
	at.q.mu.Lock()
	defer at.q.mu.Unlock()
	ent := at.pq.at(ref.Seq)
	if ent == nil || ent.loc != store.Nowhere || ent.state() == stateDead {
		return 0, false
	}
	*m = store.Record{Exchange: ent.msg.exchange, Key: ent.msg.key, Props: ent.msg.props, Body: ent.msg.body}
	return ent.storedCount(), true
}

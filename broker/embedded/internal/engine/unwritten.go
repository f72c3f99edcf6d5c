package engine

import (
	"slices"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
)

// keepUnwritten keeps a message in memory after its write has failed, because the store reuses its
// position for other records.
func (x *index) keepUnwritten(u *store.Unwritten) {
	msg := &message{exchange: u.Exchange, key: u.Key, props: slices.Clone(u.Props), body: slices.Clone(u.Body)}
	_, msg.hasBCC = extraKeysOf(msg.props)
	for _, ref := range u.Refs {
		if at, ok := x.lookup(ref.Queue); ok {
			at.q.keepInMemory(at.pq, ref, msg, u.Transferred)
		}
	}
}

func (q *Queue) keepInMemory(pq *priorityQueue, ref store.Ref, msg *message, transferred bool) {
	q.mu.Lock()
	defer q.unlock()
	ent := pq.at(ref.Seq)
	if ent == nil || ent.state() == stateDead {
		return
	}
	if ent.msg == nil {
		ent.msg = msg
		q.inMemory++
		q.e.memory.hold(msg)
	}
	// Compaction cannot move a record that does not exist, so the entry must not keep its segment in use.
	// The ack of a dead letter has to wait, because it removes the original.
	if !transferred {
		q.e.store.Ack(ref, ent.loc)
		ent.loc = store.Loc{}
		q.onDisk--
	}
	if q.unreadable && !q.e.closed.Load() { // a consumer may be waiting for this message
		q.process(q.e.now())
	}
}

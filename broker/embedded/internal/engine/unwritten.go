package engine

import (
	"slices"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
)

// keepUnwritten keeps a message in memory after its write has failed, because the store reuses its
// position for other records.
func (x *index) keepUnwritten(u *store.Unwritten) {
	msg := &message{exchange: u.Exchange, key: u.Key, props: slices.Clone(u.Props), body: slices.Clone(u.Body)}
	msg.transient = !u.Transferred // the original of a dead letter is still on disk
	_, msg.hasBCC = extraKeysOf(msg.props)
	for _, ref := range u.Refs {
		if at, ok := x.lookup(ref.Queue); ok {
			at.q.keepInMemory(at.pq, ref.Seq, msg, u.Transferred)
		}
	}
}

func (q *Queue) keepInMemory(pq *priorityQueue, seq uint64, msg *message, transferred bool) {
	q.mu.Lock()
	defer q.unlock()
	ent := pq.at(seq)
	if ent == nil {
		return
	}
	ent.loc = q.e.store.Release(ent.loc)
	if ent.state() == stateDead {
		return
	}
	isCached := ent.msg != nil && !ent.msg.transient
	if isCached && msg.transient { // a cached copy does not count towards the memory limit
		q.releaseMessage(ent)
	}
	if ent.msg == nil {
		ent.msg = msg
		q.inMemory++
		q.e.memory.hold(msg)
	}
	if !transferred { // a dead letter still needs its ack, which removes the original
		ent.loc = store.Loc{}
		q.onDisk--
	}
	if q.unreadable && !q.e.closed.Load() { // a consumer may be waiting for this message
		q.process(q.e.now())
	}
}

package engine

import "github.com/magne-actors/magne-actors/broker/embedded/internal/store"

// original is the stored message from which a dead letter was made. It implements store.Original.
type original struct {
	queueRef
	seq         uint64
	letter      *message
	transferred bool // the store has accepted the dead letter, and decides when to call Remove
}

// Remove implements store.Original. It can run before or after deadLetters.sent, which updates the
// number of messages on disk.
func (o *original) Remove() store.Loc {
	o.q.mu.Lock()
	defer o.q.mu.Unlock()
	ent := o.pq.at(o.seq)
	loc := ent.loc
	o.q.releaseMessage(ent)
	o.pq.remove(o.seq)
	return loc
}

// CopyNotWritten implements store.Original. It keeps the dead letter in memory, because the store
// reuses its position for other records.
func (o *original) CopyNotWritten(refs []store.Ref) {
	x := index{e: o.q.e}
	for _, ref := range refs {
		if at, ok := x.lookup(ref.Queue); ok {
			at.q.keepInMemory(at.pq, ref.Seq, o.letter)
		}
	}
}

func (q *Queue) keepInMemory(pq *priorityQueue, seq uint64, msg *message) {
	q.mu.Lock()
	defer q.unlock()
	ent := pq.at(seq)
	if ent == nil || ent.msg != nil || ent.state() == stateDead {
		return
	}
	ent.msg = msg
	q.inMemory++
	q.e.memory.hold(msg)
	if q.unreadable { // a consumer may be waiting for this message
		q.dispatch(q.e.now(), justPublished{})
	}
}

package engine

import "github.com/magne-actors/magne-actors/broker/embedded/internal/store"

// uncached is a store.Waiter for a message whose queues hold only its position in the log. It holds the
// contents until they are written.
type uncached struct {
	e       *Engine
	msg     *message
	refs    []store.Ref
	room    [1]store.Ref // holds refs in the usual case
	confirm *confirm     // nil if the publisher does not wait for a confirm
}

func (e *Engine) newUncached(msg *message, refs []store.Ref, w *confirm) *uncached {
	u := &uncached{e: e, msg: msg, confirm: w}
	u.refs = append(u.room[:0], refs...)
	return u
}

// Stored implements store.Waiter.
func (u *uncached) Stored(err error) {
	if err != nil {
		u.e.keepUnwritten(u.msg, u.refs)
	}
	if u.confirm != nil {
		u.confirm.Stored(err)
	}
}

// keepUnwritten keeps a message in memory after its write has failed, because the store reuses its
// position for other records.
func (e *Engine) keepUnwritten(msg *message, refs []store.Ref) {
	x := index{e: e}
	for _, ref := range refs {
		if at, ok := x.lookup(ref.Queue); ok {
			at.q.keepInMemory(at.pq, ref.Seq, msg)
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

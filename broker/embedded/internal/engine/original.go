package engine

import "github.com/magne-actors/magne-actors/broker/embedded/internal/store"

// original is the stored message from which a dead letter was made. It implements store.Original.
type original struct {
	queueRef
	seq         uint64
	transferred bool // the store has accepted the dead letter, and decides when to call Remove
}

// Remove implements store.Original. It can run before or after deadLetters.sent.
func (o *original) Remove() store.Loc {
	o.q.mu.Lock()
	defer o.q.mu.Unlock()
	ent := o.pq.at(o.seq)
	loc := ent.loc
	o.q.releaseMessage(ent)
	o.pq.remove(o.seq)
	o.q.left()
	return loc
}

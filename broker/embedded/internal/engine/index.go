package engine

import (
	"encoding/binary"
	"errors"
	"iter"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/queueargs"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/routing"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// index implements store.Index. It rebuilds the queues when the store is opened, and tells compaction
// which messages are still in use.
type index struct {
	e        *Engine
	bindings []routing.Binding // bindings read from the journal; added once recovery has finished

	// During recovery, these collect the messages of queues that are no longer in the journal. The
	// messages are dropped afterwards.
	orphanQueue *Queue
	orphans     map[uint32]*priorityQueue
}

// queueRef is the queue and priority that a queue id in the store refers to.
type queueRef struct {
	q  *Queue
	pq *priorityQueue
}

func (e *Engine) openStore() error {
	x := &index{e: e, orphanQueue: &Queue{contents: contents{e: e}}, orphans: make(map[uint32]*priorityQueue)}
	s, err := store.Open(store.Options{
		Dir: e.options.Dir, Interval: e.options.Fsync, SegmentBytes: e.options.SegmentBytes, Fault: e.options.Fault, Logger: e.options.Logger,
		FS: e.options.FS, ReserveBytes: e.options.ReserveBytes, JournalBytes: e.options.JournalBytes,
		OnChange: e.diskChanged, OnUnwritten: x.keepUnwritten, ReadUnwritten: x.readUnwritten,
	}, x)
	if err != nil {
		return err
	}
	e.store = s
	e.journal.store = s
	if n := x.orphanQueue.ready; n > 0 {
		e.log.Warn("dropping stored messages that belong to queues that no longer exist", "messages", n,
			"do", "unless those queues were deleted, the journal is damaged: restore a backup, or run `magne-actors broker fsck` to see what is left")
	}
	x.orphanQueue = nil
	x.orphans = nil
	for _, b := range x.bindings {
		t, _, err := loadTable(&e.table).Bind(b, nil)
		if err != nil {
			// The journal is written one key at a time, so a crash can leave a binding whose queue or
			// exchange has been deleted.
			e.log.Warn("deleting a stored binding whose exchange or queue no longer exists", "exchange", b.Source, "destination", b.Destination)
			e.journal.delete(bindingKey(b), &journalWrite{})
		}
		e.table.Store(t)
	}
	for _, q := range loadTable(&e.table).Queues() {
		q.rebuildExpiryIndex() // before any queue receives dead letters
	}
	for _, q := range loadTable(&e.table).Queues() {
		for _, at := range q.overDeliveryLimit() {
			q.mu.Lock()
			q.discardOverLimit(at)
			q.unlock()
		}
		q.mu.Lock()
		q.process(e.now())
		q.unlock()
	}
	return nil
}

// overDeliveryLimit returns the recovered messages whose delivery count already exceeds the queue's
// x-delivery-limit.
func (q *Queue) overDeliveryLimit() (all []queuedMessage) {
	if q.settings.deliveryLimit < 0 {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := range q.byPriority {
		pq := &q.byPriority[i]
		for seq, ent := range pq.all() {
			if ent.state() == stateReady && int64(ent.count()) > q.settings.deliveryLimit {
				all = append(all, queuedMessage{pq: pq, seq: seq})
			}
		}
	}
	return all
}

// discardOverLimit dead-letters or drops a message returned by overDeliveryLimit, if it is still
// ready. The message need not be at the head of the queue.
func (q *Queue) discardOverLimit(at queuedMessage) {
	ent := at.pq.at(at.seq)
	if ent == nil || ent.state() != stateReady {
		return
	}
	size := int64(ent.size)
	q.ready--
	q.readyBytes -= size
	q.unacked++
	q.unackedBytes += size
	at.pq.ready--
	ent.setState(stateUnacked) // discard accepts a ready message only at the head
	q.discard(at.pq, at.seq, ent, deliveryLimit)
}

func (e *Engine) diskChanged(err error) {
	var now cause
	switch {
	case err == nil:
	case errors.Is(err, store.ErrFull):
		now = lowDisk
	case errors.Is(err, store.ErrMissing):
		now = dirMissing
	case errors.Is(err, store.ErrCannotOpen):
		now = cannotOpen
	default:
		now = diskFailed
	}
	e.pressure.set(diskCauses, now)
	if now == diskFailed && e.options.OnFailure != nil {
		e.options.OnFailure(err)
	}
}

func (x *index) lookup(number uint32) (queueRef, bool) {
	v, ok := x.e.byStoreID.Load(number)
	if !ok {
		return queueRef{}, false
	}
	return v.(queueRef), true
}

// lookupOrOrphan is lookup for an id found in the log during recovery. If no queue has the id, it
// returns a placeholder in orphanQueue, and makes sure that the id is never assigned to a new queue.
func (x *index) lookupOrOrphan(number uint32) queueRef {
	if at, ok := x.lookup(number); ok {
		return at
	}
	if number >= x.e.nextID {
		x.e.nextID = number + 1
	}
	pq := x.orphans[number]
	if pq == nil {
		pq = &priorityQueue{id: number, next: 1}
		x.orphans[number] = pq
	}
	return queueRef{x.orphanQueue, pq}
}

// Meta implements store.Index.
func (x *index) Meta(key string, value []byte) error { return x.restore(key, value) }

// Message implements store.Index.
func (x *index) Message(m *store.Record, refs []store.Ref, loc store.Loc) {
	for _, ref := range refs {
		at := x.lookupOrOrphan(ref.Queue)
		if ent := at.pq.at(ref.Seq); ent != nil {
			ent.loc = loc
			continue
		}
		a := arrival{ttl: ownTTL(m.Props), now: min(m.Time, x.e.now())} // the stored time is in the future if the clock was set back
		at.q.restoreEntry(at.pq, ref.Seq, entry{loc: loc, size: uint32(len(m.Body)), expires: at.q.expiry(&a)})
	}
}

func (q *Queue) restoreEntry(pq *priorityQueue, seq uint64, ent entry) {
	q.countAdded(&ent)
	pq.put(seq, ent)
	q.hasExpiry = q.hasExpiry || ent.expires != 0
}

// ownTTL returns the TTL from a message's expiration property, in microseconds, or -1 if it has none.
// In that common case it reads only the property flags.
func ownTTL(props []byte) int64 {
	if len(props) < 2 || wire.Property(binary.BigEndian.Uint16(props))&wire.PropExpiration == 0 {
		return -1
	}
	view, err := wire.ViewProperties(props)
	if err != nil {
		return -1
	}
	ttl, err := queueargs.Expiration(view.Expiration)
	if err != nil {
		return -1
	}
	return ttl.Microseconds()
}

// Acked implements store.Index.
func (x *index) Acked(queue uint32, first, last uint64) {
	at := x.lookupOrOrphan(queue)
	pq := at.pq
	q := at.q
	pq.next = max(pq.next, last+1)
	for seq := max(first, pq.base); seq <= last && len(pq.chunks) > 0 && seq < pq.base+uint64(len(pq.chunks))*chunkLen; seq++ {
		ent := pq.at(seq)
		if ent == nil {
			continue
		}
		q.ready--
		q.onDisk--
		q.readyBytes -= int64(ent.size)
		pq.ready--
		pq.remove(seq)
	}
}

// Redelivered implements store.Index.
func (x *index) Redelivered(ref store.Ref, count uint32) {
	if at, ok := x.lookup(ref.Queue); ok {
		if ent := at.pq.at(ref.Seq); ent != nil {
			ent.setCount(max(ent.count(), count))
		}
	}
}

// Locs implements store.Index.
func (x *index) Locs() iter.Seq[store.Loc] {
	return func(yield func(store.Loc) bool) {
		x.e.byStoreID.Range(func(_, v any) bool {
			for _, ent := range v.(queueRef).pq.all() {
				if !yield(ent.loc) {
					return false
				}
			}
			return true
		})
	}
}

// Live implements store.Index.
func (x *index) Live(ref store.Ref, loc store.Loc) (count uint32, ok bool) {
	at, ok := x.lookup(ref.Queue)
	if !ok {
		return 0, false
	}
	at.q.mu.Lock()
	defer at.q.mu.Unlock()
	ent := at.pq.at(ref.Seq)
	if ent == nil || ent.loc != loc {
		return 0, false
	}
	return ent.storedCount(), true
}

// Moved implements store.Index.
func (x *index) Moved(ref store.Ref, from, to store.Loc) bool {
	at, ok := x.lookup(ref.Queue)
	if !ok {
		return false
	}
	at.q.mu.Lock()
	defer at.q.mu.Unlock()
	ent := at.pq.at(ref.Seq)
	if ent == nil || ent.loc != from {
		return false
	}
	at.q.relocate(ent, to)
	if from == store.Nowhere {
		at.q.releaseMessage(ent)
	}
	return true
}

var _ store.Index = (*index)(nil)

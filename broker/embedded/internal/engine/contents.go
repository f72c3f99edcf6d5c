package engine

import (
	"slices"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
)

// contents holds the messages of a queue and their totals. It knows nothing about consumers, limits
// or expiry. The queue's lock protects it.
type contents struct {
	e            *Engine
	byPriority   []priorityQueue // indexed by message priority, lowest first
	ready        int
	unacked      int
	readyBytes   int64 // total body size of the ready messages
	unackedBytes int64 // total body size of the unacked messages
	onDisk       int   // number of ready and unacked messages that are stored on disk
	unwritten    int   // number of ready and unacked messages that the store has yet to write
	leaving      int   // number of messages that are being dead-lettered
	inMemory     int   // number of messages held in memory
}

// forPriority returns the priorityQueue for a message priority. A priority above the queue's maximum
// counts as the maximum.
func (c *contents) forPriority(priority uint8) *priorityQueue {
	return &c.byPriority[min(int(priority), len(c.byPriority)-1)]
}

// head returns the next message to deliver: the first ready message of the highest priority.
func (c *contents) head() (*priorityQueue, uint64, *entry) {
	for i := len(c.byPriority) - 1; i >= 0; i-- {
		if pq := &c.byPriority[i]; pq.ready > 0 {
			seq, ent := pq.head()
			return pq, seq, ent
		}
	}
	return nil, 0, nil
}

// countAdded updates the totals for a ready entry that is being added to the queue.
func (c *contents) countAdded(ent *entry) {
	if ent.msg != nil {
		c.inMemory++
		c.e.memory.hold(ent.msg)
	}
	c.countStored(ent, 1)
	c.ready++
	c.readyBytes += int64(ent.size)
}

// countStored adds n to the total that matches the entry's position. An entry in stateDead counts for none.
func (c *contents) countStored(ent *entry, n int) {
	switch {
	case ent.state() == stateDead:
	case ent.loc == store.Nowhere:
		c.unwritten += n
	case ent.onDisk():
		c.onDisk += n
	}
}

// relocate changes the position of a stored message.
func (c *contents) relocate(ent *entry, to store.Loc) {
	c.countStored(ent, -1)
	ent.loc = to
	c.countStored(ent, 1)
}

// take moves the message at the head of pq from the ready state to the state to.
func (c *contents) take(pq *priorityQueue, seq uint64, ent *entry, to state) {
	size := int64(ent.size)
	c.ready--
	c.readyBytes -= size
	if to == stateUnacked {
		c.unacked++
		c.unackedBytes += size
	}
	if to == stateGone {
		c.ackEntry(pq, seq, ent)
	}
	pq.takeHead(seq, ent, to)
}

// ackEntry acks an entry in the store, if it is on disk, and releases it. The caller then removes the
// entry.
func (c *contents) ackEntry(pq *priorityQueue, seq uint64, ent *entry) {
	if ent.onDisk() {
		c.e.store.Ack(store.Ref{Queue: pq.id, Seq: seq}, ent.loc)
	}
	c.releaseEntry(ent)
}

// releaseEntry updates the disk and memory totals for an entry that is being removed. It does not
// notify the store.
func (c *contents) releaseEntry(ent *entry) {
	c.countStored(ent, -1)
	c.releaseMessage(ent)
}

func (c *contents) releaseMessage(ent *entry) {
	if ent.msg != nil {
		c.inMemory--
		c.e.memory.release(ent.msg)
		ent.msg = nil
	}
}

// requeue makes an unacked message ready again, at its original position.
func (c *contents) requeue(pq *priorityQueue, seq uint64, ent *entry) {
	c.unacked--
	c.unackedBytes -= int64(ent.size)
	c.ready++
	c.readyBytes += int64(ent.size)
	pq.requeue(seq, ent)
}

// finish moves an unacked message to stateGone or stateDead. Messages in those states count as
// neither ready nor unacked.
func (c *contents) finish(pq *priorityQueue, seq uint64, ent *entry, to state) {
	c.unacked--
	c.unackedBytes -= int64(ent.size)
	if to == stateGone {
		c.remove(pq, seq, ent)
	} else {
		ent.setState(to)
	}
}

// remove deletes a message that already counts as neither ready nor unacked, and acks it in the
// store.
func (c *contents) remove(pq *priorityQueue, seq uint64, ent *entry) {
	c.ackEntry(pq, seq, ent)
	pq.remove(seq)
}

// purge drops all ready messages and returns their number.
func (c *contents) purge() int {
	n := c.ready
	for i := range c.byPriority {
		pq := &c.byPriority[i]
		for len(pq.requeued) > 0 {
			seq, ent := pq.head()
			c.take(pq, seq, ent, stateGone)
		}
		if pq.ready == 0 {
			continue
		}
		c.ackAll(pq, func(e *entry) bool { return e.state() == stateReady })
		for pq.ready > 0 {
			seq, ent := pq.head()
			c.releaseEntry(ent)
			pq.takeHead(seq, ent, stateGone)
		}
	}
	c.ready = 0
	c.readyBytes = 0
	return n
}

// maxAckRange limits the memory that ackAll needs.
const maxAckRange = 64 << 10

// ackAll acks the stored entries that drop selects, in ranges. No range covers an entry that
// stays, such as the original of a dead letter.
func (c *contents) ackAll(pq *priorityQueue, drop func(*entry) bool) {
	var locs []store.Loc
	var first, last uint64
	flush := func() {
		if len(locs) > 0 {
			c.e.store.AckRange(pq.id, first, last, slices.Values(locs))
			locs = locs[:0]
		}
	}
	for seq, ent := range pq.all() {
		switch {
		case !drop(ent):
			flush()
		case ent.onDisk():
			if len(locs) == 0 {
				first = seq
			}
			last = seq
			locs = append(locs, ent.loc)
		}
		if len(locs) == maxAckRange {
			flush()
		}
	}
	flush()
}

// clear drops the messages of a queue that is being deleted. Messages that are waiting to be
// dead-lettered stay until they have been sent.
func (c *contents) clear() {
	for i := range c.byPriority {
		pq := &c.byPriority[i]
		alive := func(e *entry) bool { return e.state() != stateDead }
		c.ackAll(pq, alive)
		for _, ent := range pq.all() {
			if alive(ent) {
				c.releaseEntry(ent)
				*ent = entry{}
			}
		}
		pq.ready = 0
		pq.requeued = nil
	}
	c.ready = 0
	c.unacked = 0
	c.readyBytes = 0
	c.unackedBytes = 0
}

// recordDelivery stores the increased delivery count as soon as a message is delivered. After a
// crash, the message is then marked as redelivered, and a message that keeps crashing the process
// eventually reaches its delivery limit.
func (c *contents) recordDelivery(pq *priorityQueue, seq uint64, ent *entry) {
	if ent.onDisk() {
		c.e.store.Redelivered(store.Ref{Queue: pq.id, Seq: seq}, ent.count()+1)
	}
}

package engine

import (
	stdheap "container/heap"
	"slices"
	"strings"
	"time"
)

// This file keeps the delay queues of magne-actors punctual, where RabbitMQ does not. A delayed message
// passes through several queues, whose TTLs add up to its delay. If it leaves one of them late, for
// example because the broker was stopped, that time is subtracted from its TTL in the next one.

// delayQueuePrefix begins the name of every delay queue.
const delayQueuePrefix = "magne.v1.delay."

func (q *Queue) isDelayQueue() bool { return strings.HasPrefix(q.name, delayQueuePrefix) }

// lateness returns how many microseconds ago a message should have moved from one delay queue to the
// next. It returns 0 for any other dead letter.
func lateness(dead *deadLetter, from *Queue, to []*Queue, now int64) int64 {
	leaves := slices.ContainsFunc(to, func(q *Queue) bool { return !q.isDelayQueue() })
	if dead.reason != expired || !from.isDelayQueue() || leaves {
		return 0
	}
	return now - dead.expires
}

// orderTolerance is how long an expired message may wait for those ahead of it. It keeps the usual
// lateness of timers from filling the expiryIndex.
const orderTolerance = 20 * time.Millisecond

// expiryIndex lists the messages of a delay queue that expire before a message ahead of them. All others
// are at the head when they expire.
type expiryIndex struct {
	latest  int64 // the latest expiry time of any message so far
	entries expiryHeap
}

type indexEntry struct {
	expires int64
	pq      *priorityQueue
	seq     uint64
}

// indexExpiry adds a ready message to the index if it may not reach the head in time.
func (q *Queue) indexExpiry(pq *priorityQueue, seq uint64, expires int64) {
	if expires == 0 || !q.isDelayQueue() {
		return
	}
	x := &q.outOfOrder
	x.latest = max(x.latest, expires)
	if x.latest-expires > orderTolerance.Microseconds() {
		stdheap.Push(&x.entries, indexEntry{expires, pq, seq})
	}
}

// indexRequeued indexes a message again that has expired while it was unacked.
func (q *Queue) indexRequeued(pq *priorityQueue, seq uint64, ent *entry) {
	if q.isDelayQueue() && ent.isExpired(q.e.now()) {
		q.indexExpiry(pq, seq, ent.expires)
	}
}

// rebuildExpiryIndex fills the index after recovery.
func (q *Queue) rebuildExpiryIndex() {
	if !q.isDelayQueue() {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := range q.byPriority {
		pq := &q.byPriority[i]
		for seq, ent := range pq.all() {
			q.indexExpiry(pq, seq, ent.expires)
		}
	}
}

// next returns the earliest expiry time in the index, or 0 if it is empty.
func (x *expiryIndex) next() int64 {
	if len(x.entries) == 0 {
		return 0
	}
	return x.entries[0].expires
}

// expireIndexed discards the expired messages in the index, and reports whether there were any.
func (q *Queue) expireIndexed(now int64) (found bool) {
	x := &q.outOfOrder
	for len(x.entries) > 0 && x.next() <= now && q.canDiscard() {
		first := stdheap.Pop(&x.entries).(indexEntry)
		if ent := first.pq.at(first.seq); ent != nil && ent.state() == stateReady {
			q.takeAnywhere(first.pq, first.seq, ent)
			q.discard(first.pq, first.seq, ent, expired)
			found = true
		}
	}
	return found
}

// expiryHeap implements heap.Interface. Messages with the same expiry time keep their order.
type expiryHeap []indexEntry

func (h *expiryHeap) Len() int      { return len(*h) }
func (h *expiryHeap) Swap(i, j int) { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *expiryHeap) Push(v any)    { *h = append(*h, v.(indexEntry)) }

func (h *expiryHeap) Less(i, j int) bool {
	a := (*h)[i]
	b := (*h)[j]
	if a.expires == b.expires {
		return a.seq < b.seq
	}
	return a.expires < b.expires
}

func (h *expiryHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	if len(*h) == 0 {
		*h = nil
	}
	return last
}

package engine

import (
	"iter"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
)

// chunkLen is the number of entries allocated together. A message that stays in the queue for a long
// time keeps only its own 2 KiB chunk alive.
const chunkLen = 64

// state is the state of a message in one queue.
type state uint32

const (
	stateGone    state = iota // removed, or an unused slot
	stateReady                // waiting to be delivered
	stateUnacked              // delivered and not yet settled
	stateDead                 // waiting to be dead-lettered, or for its dead letter to be stored

	stateBits = 2
	stateMask = 1<<stateBits - 1
)

// entry is a message's slot in a queue. It is kept to 32 bytes because a queue can hold millions.
type entry struct {
	msg     *message  // nil if the message is only on disk
	loc     store.Loc // position in the store; zero if the message is only in memory
	expires int64     // expiry time in Unix microseconds; 0 means never
	size    uint32    // body size in bytes
	bits    uint32    // the state in the low stateBits bits, the requeue count above them
}

func (e *entry) state() state     { return state(e.bits & stateMask) }
func (e *entry) setState(s state) { e.bits = e.bits&^stateMask | uint32(s) }

// count returns how often the message has been delivered and requeued.
func (e *entry) count() uint32     { return e.bits >> stateBits }
func (e *entry) setCount(n uint32) { e.bits = n<<stateBits | e.bits&stateMask }

// storedCount returns the delivery count to store. Like recordDelivery, it includes the current delivery.
func (e *entry) storedCount() uint32 {
	if e.state() == stateUnacked {
		return e.count() + 1
	}
	return e.count()
}

// onDisk reports whether the store knows the message. That includes one that it has yet to write.
func (e *entry) onDisk() bool { return !e.loc.IsZero() }

type chunk struct {
	entries *[chunkLen]entry // nil once all its entries are gone
	live    int
}

// priorityQueue holds a queue's messages of one priority, in FIFO order. Each message has a sequence
// number, starting at 1, that fixes its position, so a requeued message returns to where it was.
//
// Messages that have not been delivered yet start at front. Requeued messages lie before front, and
// their sequence numbers are in the heap requeued.
type priorityQueue struct {
	id     uint32 // queue id in the store
	chunks []chunk
	base   uint64 // sequence number of the first entry of chunks[0]

	next     uint64 // sequence number for the next message added
	front    uint64
	requeued heap
	ready    int
}

// at returns the entry with a sequence number, or nil if the message is gone.
func (pq *priorityQueue) at(seq uint64) *entry {
	if i := (seq - pq.base) / chunkLen; seq >= pq.base && i < uint64(len(pq.chunks)) {
		if c := pq.chunks[i].entries; c != nil {
			if e := &c[(seq-pq.base)%chunkLen]; e.state() != stateGone {
				return e
			}
		}
	}
	return nil
}

// add appends a ready message and returns its sequence number.
func (pq *priorityQueue) add(e entry) uint64 {
	seq := pq.next
	pq.put(seq, e)
	return seq
}

// put inserts a ready message at sequence number seq, which must be unused.
func (pq *priorityQueue) put(seq uint64, e entry) {
	c := pq.chunk(seq)
	e.setState(stateReady)
	c.entries[(seq-pq.base)%chunkLen] = e
	c.live++
	pq.ready++
	pq.next = max(pq.next, seq+1)
}

// chunk returns the chunk that contains seq, allocating it if necessary.
func (pq *priorityQueue) chunk(seq uint64) *chunk {
	first := seq - seq%chunkLen
	switch {
	case len(pq.chunks) == 0:
		pq.base = first
	case first < pq.base:
		// During recovery an old message can follow newer ones, because compaction copies messages to
		// the end of the log.
		more := make([]chunk, (pq.base-first)/chunkLen, (pq.base-first)/chunkLen+uint64(len(pq.chunks)))
		pq.chunks = append(more, pq.chunks...)
		pq.base = first
	}
	i := (seq - pq.base) / chunkLen
	for uint64(len(pq.chunks)) <= i {
		pq.chunks = append(pq.chunks, chunk{})
	}
	if pq.chunks[i].entries == nil {
		pq.chunks[i].entries = new([chunkLen]entry)
	}
	return &pq.chunks[i]
}

// head returns the first ready message, or nil if there is none.
func (pq *priorityQueue) head() (uint64, *entry) {
	if pq.ready == 0 {
		return 0, nil
	}
	if len(pq.requeued) > 0 {
		return pq.requeued[0], pq.at(pq.requeued[0])
	}
	pq.front = max(pq.front, pq.base)
	for pq.chunks[(pq.front-pq.base)/chunkLen].entries == nil {
		pq.front += chunkLen - pq.front%chunkLen
	}
	for {
		if e := pq.at(pq.front); e != nil && e.state() == stateReady {
			return pq.front, e
		}
		pq.front++
	}
}

// takeHead moves the message returned by head from the ready state to the state to.
func (pq *priorityQueue) takeHead(seq uint64, e *entry, to state) {
	if len(pq.requeued) > 0 && pq.requeued[0] == seq {
		pq.requeued.pop()
	} else {
		pq.front = seq + 1
	}
	pq.ready--
	e.setState(to)
	if to == stateGone {
		pq.remove(seq)
	}
}

// requeue makes an unacked message ready again.
func (pq *priorityQueue) requeue(seq uint64, e *entry) {
	e.setState(stateReady)
	pq.ready++
	if seq < pq.front {
		pq.requeued.push(seq)
	}
}

// remove clears the entry of a message that no longer counts as ready, and frees chunks that have
// become empty.
func (pq *priorityQueue) remove(seq uint64) {
	i := (seq - pq.base) / chunkLen
	c := &pq.chunks[i]
	c.entries[(seq-pq.base)%chunkLen] = entry{}
	c.live--
	if c.live > 0 || pq.next/chunkLen == seq/chunkLen {
		return // the chunk is still in use, or the next message will go into it
	}
	c.entries = nil
	n := 0
	for n < len(pq.chunks) && pq.chunks[n].entries == nil {
		n++
	}
	if n == len(pq.chunks) {
		pq.chunks = nil
		pq.base = 0
		return
	}
	pq.chunks = pq.chunks[n:]
	pq.base = pq.base + uint64(n)*chunkLen
}

// all yields the messages that are not gone, in sequence order.
func (pq *priorityQueue) all() iter.Seq2[uint64, *entry] {
	return func(yield func(uint64, *entry) bool) {
		for i := range pq.chunks {
			c := pq.chunks[i].entries
			if c == nil {
				continue
			}
			for j := range c {
				if c[j].state() != stateGone && !yield(pq.base+uint64(i)*chunkLen+uint64(j), &c[j]) {
					return
				}
			}
		}
	}
}

// heap is a min-heap of sequence numbers.
type heap []uint64

func (h *heap) push(v uint64) {
	s := append(*h, v)
	i := len(s) - 1
	for i > 0 && s[(i-1)/2] > v {
		s[i] = s[(i-1)/2]
		i = (i - 1) / 2
	}
	s[i] = v
	*h = s
}

func (h *heap) pop() {
	s := *h
	last := len(s) - 1
	v := s[last]
	s = s[:last]
	i := 0
	for {
		child := 2*i + 1
		if child >= last {
			break
		}
		if child+1 < last && s[child+1] < s[child] {
			child++
		}
		if v <= s[child] {
			break
		}
		s[i] = s[child]
		i = child
	}
	if last > 0 {
		s[i] = v
	}
	*h = s
	if last == 0 {
		*h = nil
	}
}

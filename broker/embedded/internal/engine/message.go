package engine

import "sync/atomic"

// message is a message in memory, shared by the entries of all queues it was routed to. Once it is
// enqueued, only held changes.
type message struct {
	exchange, key string
	props, body   []byte

	held      atomic.Int32 // number of entries that refer to the message
	transient bool         // at least one of its queues does not store it on disk
	hasBCC    bool         // props contains a BCC header
}

// overhead is the estimated memory, in bytes, that a message needs in addition to its contents.
const overhead = 128

func (m *message) cost() int64 {
	return int64(len(m.exchange)+len(m.key)+len(m.props)+len(m.body)) + overhead
}

// memory tracks the memory used by messages, and blocks publishers when messages that are not on disk
// use too much.
type memory struct {
	all       atomic.Int64 // bytes of all messages in memory
	transient atomic.Int64 // bytes of the messages that are only in memory
	limit     int64        // publishers are blocked when transient exceeds this
	pressure  *pressure
}

// hold adds a reference to msg. The first reference adds the message's size to the totals.
func (m *memory) hold(msg *message) {
	if msg.held.Add(1) != 1 {
		return
	}
	m.all.Add(msg.cost())
	if msg.transient && m.transient.Add(msg.cost()) > m.limit {
		m.pressure.update(lowMemory, m.overLimit)
	}
}

// release removes a reference to msg. Removing the last one subtracts the message's size from the
// totals.
func (m *memory) release(msg *message) {
	if msg.held.Add(-1) != 0 {
		return
	}
	m.all.Add(-msg.cost())
	if msg.transient {
		m.transient.Add(-msg.cost())
		if m.pressure.has(lowMemory) {
			m.pressure.update(lowMemory, m.overLimit)
		}
	}
}

// overLimit reports whether memory-only messages exceed their limit. If they did before (was), usage
// must fall to 15/16 of the limit, so that publishers are not blocked and unblocked for every
// message.
func (m *memory) overLimit(was bool) bool {
	limit := m.limit
	if was {
		limit -= limit / 16
	}
	return m.transient.Load() > limit
}

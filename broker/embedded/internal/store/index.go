package store

import (
	"fmt"
	"iter"
)

// Ref identifies a message in one queue. Queue is the caller's id for the queue, and must never be
// reused for another queue. Seq increases with each message in the queue.
type Ref struct {
	Queue uint32
	Seq   uint64
}

// Loc is the position of a message in the log. The zero Loc means that the message is not stored.
type Loc struct {
	Segment uint32
	Offset  uint32
}

// IsZero reports whether l is the zero Loc.
func (l Loc) IsZero() bool { return l == Loc{} }

// String returns segment:offset.
func (l Loc) String() string { return fmt.Sprintf("%d:%d", l.Segment, l.Offset) }

// Record is a message as it is stored.
type Record struct {
	Time     int64  // when it was enqueued, in the caller's unit; TTLs count from this time
	Exchange string // at most 255 bytes
	Key      string // routing key, at most 255 bytes
	Props    []byte // encoded AMQP properties, as received
	Body     []byte

	// Buffer, if not nil, lets Append avoid a copy of Body. Body must begin at its length, within its capacity, and
	// must never change. The store overwrites the rest of it.
	Buffer []byte

	buf []byte // after Read, the buffer that Props and Body point into
}

// Index is the caller's record of which messages are in which queues.
//
// Open calls Meta for each journal key, then Message, Acked and Redelivered in log order, and finally
// Locs once. The index must not call the store before Open has returned. After that, the committer
// calls Live and Moved during compaction.
type Index interface {
	// Meta passes the latest value of a journal key that has not been deleted. The index may keep
	// value. An error makes Open fail.
	Meta(key string, value []byte) error

	// Message reports a message at loc that belongs to the queues in refs. refs and the slices in m
	// are valid only during the call; the strings may be kept. The index must ignore refs to queues
	// that do not exist.
	//
	// Seq increases within a queue, except for messages that compaction has copied to the end of the
	// log. If the index already has such a Ref from the original record, loc replaces the old
	// position.
	Message(m *Record, refs []Ref, loc Loc)

	// Acked reports that the queue's messages from first to last have been removed. The range may
	// include messages that the index has never seen.
	Acked(queue uint32, first, last uint64)

	// Redelivered sets the delivery count of a message. It is ignored if the message is unknown.
	Redelivered(ref Ref, count uint32)

	// Locs yields the Loc of every message that is still queued, once for each queue that holds it.
	Locs() iter.Seq[Loc]

	// Live reports whether ref is still in its queue at position loc, and returns its delivery count.
	// Once it has returned false for a ref, it must never return true.
	Live(ref Ref, loc Loc) (count uint32, ok bool)

	// Moved reports that compaction has copied ref to the position to. The index must update its Loc
	// and return true. If ref has been removed, it returns false, and Ack has been or will be called
	// with from.
	Moved(ref Ref, from, to Loc) bool
}

// Waiter is notified when a record has been stored or has failed.
type Waiter interface {
	// Stored is called once, on the committer's goroutine, and must not block. The package
	// documentation says what a nil error guarantees.
	Stored(err error)
}

package store

import "time"

// Original is a stored message that a new record replaces, as when a message is dead-lettered. The
// committer calls its method under the same rules as a Waiter.
type Original interface {
	// Remove takes the message out of the index, without calling Ack, and returns its current position.
	Remove() Loc
}

// transfer is a call of Transfer whose record has not been written yet, or an Append whose write has failed.
type transfer struct {
	original   Original // nil if the message replaces no stored one
	from       Ref
	to         []Ref
	room       [1]Ref // holds to in the usual case
	time       int64  // Record.Time
	unresolved int    // how many of to are in committer.unwritten

	// These are for a message that could not be written.
	bytes    int64 // the size of its record
	failures int
	retryAt  time.Time
}

// Transfer is like Append for a message that is in the broker already, and so cannot be refused. While Append
// would return ErrFull, ErrMissing, ErrCannotOpen or ErrBacklog, Transfer returns Nowhere. The caller must then
// keep the message in memory, as after Options.OnUnwritten.
//
// If o is not nil, the message replaces the stored message from. Unless Transfer returns an error, the store acks
// from, and the caller must not. That ack is written in the same group as the new record. If the record cannot be
// written, the original stays live until each of refs has been written or acked.
func (s *Store) Transfer(m *Record, refs []Ref, from Ref, o Original) (Loc, error) {
	t := &transfer{original: o, from: from, time: m.Time}
	t.to = append(t.room[:0], refs...)
	return s.appendRecord(m, refs, nil, t)
}

// transferAcks returns the acks of the originals. They are not in p.runs, because those are written
// even if the group's messages are abandoned.
func (p *pending) transferAcks() []ackRun {
	var acks pending
	for _, t := range p.transfers {
		acks.ack(t.from.Queue, t.from.Seq, t.from.Seq)
	}
	return acks.runs
}

// removeOriginal removes the original of a message that no longer depends on it.
func (c *committer) removeOriginal(t *transfer) {
	loc := t.original.Remove()
	c.mu.Lock()
	c.segs.acked(loc.Segment)
	c.mu.Unlock()
	c.resolve(t.from) // the original may be unwritten itself
}

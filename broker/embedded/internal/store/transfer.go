package store

// Original is a stored message that a new record replaces, as when a message is dead-lettered. The
// committer calls its method under the same rules as a Waiter.
type Original interface {
	// Remove takes the message out of the index, without calling Ack, and returns its current position.
	Remove() Loc
}

// transfer is a call of Transfer whose original has not been removed yet.
type transfer struct {
	original Original
	from     Ref
	to       []Ref
	room     [1]Ref // holds to in the usual case
	unacked  int    // how many of to are in committer.unwritten
}

// Transfer is like Append for a message that replaces the stored message from. Unless it returns an
// error, the store acks from, and the caller must not.
//
// That ack is written in the same group as the new record. If the group is abandoned, the original
// stays live until all of refs have been acked.
func (s *Store) Transfer(m *Record, refs []Ref, from Ref, o Original) (Loc, error) {
	t := &transfer{original: o, from: from}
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

// finishTransfers removes the originals whose new records and acks have been written.
func (c *committer) finishTransfers(written []*transfer) {
	for _, t := range written {
		c.removeOriginal(t)
		c.ackUnwritten(t.from)
	}
}

func (c *committer) removeOriginal(t *transfer) {
	loc := t.original.Remove()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.segs.acked(loc.Segment)
}

// keepOriginals remembers transfers whose new records have been abandoned.
func (c *committer) keepOriginals(abandoned []*transfer) {
	if c.unwritten == nil {
		c.unwritten = make(map[Ref]*transfer)
	}
	for _, t := range abandoned {
		t.unacked = len(t.to)
		for _, ref := range t.to {
			c.unwritten[ref] = t
		}
	}
}

// ackUnwrittenRuns calls ackUnwritten for the refs in runs. The run of a deleted queue covers every
// message that the queue has ever had, so a long run is compared with the unwritten refs instead.
func (c *committer) ackUnwrittenRuns(runs []ackRun) {
	for _, r := range runs {
		if r.last-r.first < uint64(len(c.unwritten)) {
			for i := range r.last - r.first + 1 {
				c.ackUnwritten(Ref{Queue: r.queue, Seq: r.first + i})
			}
			continue
		}
		for ref := range c.unwritten {
			if ref.Queue == r.queue && r.first <= ref.Seq && ref.Seq <= r.last {
				c.ackUnwritten(ref)
			}
		}
	}
}

// ackUnwritten acks the original of an abandoned record if ref was that record's last unacked ref.
// Otherwise originals could keep the disk full after all queues have been drained.
func (c *committer) ackUnwritten(ref Ref) {
	t := c.unwritten[ref]
	if t == nil {
		return
	}
	delete(c.unwritten, ref)
	t.unacked--
	if t.unacked > 0 {
		return
	}
	c.removeOriginal(t)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.next.ack(t.from.Queue, t.from.Seq, t.from.Seq)
}

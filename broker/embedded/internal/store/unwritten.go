package store

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// This file handles the messages that could not be written. The caller keeps them in memory, and the committer
// writes them when they fit. Their originals stay in the log until then.

// Nowhere is the position of an unwritten message. Segment numbers start at 1.
var Nowhere = Loc{Offset: fileHeader}

// Unwritten is a message that Append or Transfer has accepted, but that could not be written. Read will
// not find it, and its position is reused for other records. Its slices are valid only during the call
// of Options.OnUnwritten.
type Unwritten struct {
	Record
	Refs []Ref
}

// Release stops counting one ref of an unwritten message as live at loc. Compaction cannot move a record that
// does not exist, so the ref would keep its segment and all later ones from being deleted. The ref's position
// is Nowhere afterwards, and it still needs its ack.
func (s *Store) Release(loc Loc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.segs.acked(loc.Segment)
}

// unwrittenSet holds the unwritten messages. A ref is resolved when it has been written or acked.
type unwrittenSet struct {
	byRef   map[Ref]*transfer // by each unresolved ref
	toWrite []*transfer

	postponed []*transfer // messages that would not fit; a failed write would pause all senders again
	retryDue  time.Time   // when the postponed messages are examined again
}

// longestWriteRetry limits the time between two failed writes of a large message.
const longestWriteRetry = 10 * time.Minute

// retry queues a message again whose write has failed although the disk seemed to have room, as under a quota. A small
// one fits into the reserve next time. A large one may fail again, so its attempts become rarer.
func (u *unwrittenSet) retry(t *transfer, reserveBytes int64, now time.Time) {
	if t.bytes > reserveBytes/4 {
		t.failures++
		t.retryAt = now.Add(min(4*ProbeInterval<<min(t.failures, 10), longestWriteRetry))
	}
	u.toWrite = append(u.toWrite, t)
}

func (u *unwrittenSet) add(t *transfer) {
	if u.byRef == nil {
		u.byRef = make(map[Ref]*transfer)
	}
	t.unresolved = len(t.to)
	for _, ref := range t.to {
		u.byRef[ref] = t
	}
	u.toWrite = append(u.toWrite, t)
}

// adoptRefused adds the transfers that Transfer could not buffer to the unwritten messages. The caller must
// hold mu.
func (c *committer) adoptRefused() {
	for _, t := range c.refused {
		c.unwritten.add(t)
	}
	c.refused = nil
}

// keepUnwritten adds the messages in p to the unwritten ones, and passes them to Options.OnUnwritten.
func (c *committer) keepUnwritten(p *pending) {
	if c.opts.OnUnwritten == nil || len(p.buf) <= markBytes {
		return
	}
	transfers := make(map[Ref]*transfer, len(p.transfers))
	for _, t := range p.transfers {
		transfers[t.to[0]] = t
	}
	for rest := p.buf[markBytes:]; len(rest) > 0; {
		n := recHeader + int(le.Uint32(rest[4:]))
		u, ok := parseUnwritten(rest[:n], p.salt)
		if !ok {
			return // the new messages come before all other records
		}
		t := transfers[u.Refs[0]]
		if t == nil {
			t = &transfer{time: u.Time, to: slices.Clone(u.Refs), bytes: int64(n)}
		}
		c.unwritten.add(t)
		c.opts.OnUnwritten(u)
		rest = rest[n:]
	}
}

// parseUnwritten reports false if the record is not a newly appended message.
func parseUnwritten(record []byte, salt uint32) (*Unwritten, bool) {
	kind, payload, err := checkRecord(record, salt)
	if err != nil || kind != recMessage {
		return nil, false
	}
	raw, err := parseMessage(kind, payload)
	if err != nil {
		return nil, false
	}
	u := &Unwritten{Record: Record{Time: raw.time, Exchange: string(raw.exchange), Key: string(raw.key), Props: raw.props, Body: raw.body}}
	for b := raw.refs; len(b) > 0; b = b[refBytes:] {
		u.Refs = append(u.Refs, parseRef(b))
	}
	return u, true
}

// canWriteUnwritten reports whether there are unwritten messages, and the store accepts messages.
func (c *committer) canWriteUnwritten() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.adoptRefused()
	return len(c.unwritten.toWrite) > 0 && c.opts.ReadUnwritten != nil && c.pauseError() == nil
}

// unwrittenMoves returns the next unwritten messages that fit on the disk, as moves from Nowhere. They are encoded
// for the segment that the next group goes to. It returns nil unless the store accepts messages.
func (c *committer) unwrittenMoves(now time.Time) (moves []move) {
	u := &c.unwritten
	defer c.notePostponed()
	if len(u.postponed) > 0 && !now.Before(u.retryDue) {
		u.toWrite = append(u.postponed, u.toWrite...)
		u.postponed = nil
	}
	if !c.canWriteUnwritten() {
		return nil
	}
	c.mu.Lock()
	salt := c.next.salt
	c.mu.Unlock()
	free, total := c.opts.FS.Space(c.opts.Dir)
	if total == 0 {
		free = math.MaxInt64
	}
	for size := int64(0); size < moveBytes && len(u.toWrite) > 0; u.toWrite = u.toWrite[1:] {
		t := u.toWrite[0]
		if size > 0 && size+t.bytes > moveBytes {
			break // if a large message fails, the small ones in its group fail too
		}
		fits := func() bool { return size+t.bytes <= free && !now.Before(t.retryAt) }
		var mv move
		needed := t.unresolved > 0
		if needed && fits() {
			mv, needed = c.encodeUnwritten(t, salt)
			t.bytes = int64(len(mv.bytes))
		}
		switch {
		case !needed:
		case fits():
			moves = append(moves, mv)
			size += t.bytes
		default:
			u.postpone(t, now)
		}
	}
	return moves
}

// notePostponed updates what WhyUnwritten reports. Only the committer writes that field, so it may read it without mu.
func (c *committer) notePostponed() {
	if postponing := len(c.unwritten.postponed) > 0; postponing != c.postponing {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.postponing = postponing
	}
}

// retryAll ends the wait of all postponed messages. The smallest come first, because Close stops at the first write
// that fails.
func (u *unwrittenSet) retryAll() {
	u.toWrite = append(u.toWrite, u.postponed...)
	u.postponed = nil
	slices.SortStableFunc(u.toWrite, func(a, b *transfer) int { return cmp.Compare(a.bytes, b.bytes) })
	for _, t := range u.toWrite {
		t.retryAt = time.Time{}
	}
}

func (u *unwrittenSet) postpone(t *transfer, now time.Time) {
	if len(u.postponed) == 0 {
		u.retryDue = now.Add(ProbeInterval / 2) // not later than the next periodic step
	}
	u.postponed = append(u.postponed, t)
}

// encodeUnwritten encodes a message for the queues that still hold it. It reports false if none does.
func (c *committer) encodeUnwritten(t *transfer, salt uint32) (move, bool) {
	mv := move{from: Nowhere, unwritten: t}
	var rec Record
	var counts []uint32
	for _, ref := range t.to {
		if n, ok := c.opts.ReadUnwritten(ref, &rec); ok {
			mv.refs = append(mv.refs, ref)
			counts = append(counts, n)
		}
	}
	if len(mv.refs) == 0 {
		return move{}, false
	}
	rec.Time = t.time
	mv.bytes = appendMessage(nil, salt, &rec, mv.refs, counts)
	return mv, true
}

// resolveRuns resolves the unwritten refs that runs ack. The run of a deleted queue can be far longer than the
// number of unwritten refs, so a long run is compared with those instead.
func (c *committer) resolveRuns(runs []ackRun) {
	for _, r := range runs {
		if r.last-r.first < uint64(len(c.unwritten.byRef)) {
			for i := range r.last - r.first + 1 {
				c.resolve(Ref{Queue: r.queue, Seq: r.first + i})
			}
			continue
		}
		for ref := range c.unwritten.byRef {
			if ref.Queue == r.queue && r.first <= ref.Seq && ref.Seq <= r.last {
				c.resolve(ref)
			}
		}
	}
}

// resolve notes that ref has been written or acked. If that was the last unresolved ref of an unwritten message,
// it acks the message's original. Otherwise originals could keep the disk full after all queues have been drained.
func (c *committer) resolve(ref Ref) {
	t := c.unwritten.byRef[ref]
	if t == nil {
		return
	}
	delete(c.unwritten.byRef, ref)
	if len(c.unwritten.byRef) == 0 {
		c.unwritten = unwrittenSet{}
		c.notePostponed()
	}
	t.unresolved--
	if t.unresolved > 0 || t.original == nil {
		return
	}
	c.removeOriginal(t)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.next.ack(t.from.Queue, t.from.Seq, t.from.Seq)
}

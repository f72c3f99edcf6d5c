package store

import (
	"errors"
	"io"
	"time"
)

// The maximum number of bytes that compaction copies, and scans, for one group.
const (
	moveBytes = 1 << 20
	moveScan  = 8 << 20
)

// compactor copies the live messages of the oldest segment to the end of the log, so that the segment
// can be deleted. It runs on the committer's goroutine between groups, so it cannot undo an ack:
// Index.Live reports false for a message that is already acked, and a later ack is written after the
// copy.
type compactor struct {
	*Store
	seg  *segment // the segment being compacted; nil if there is none
	scan scanner
	buf  []byte // holds the encoded copies for one group
	fits bool   // the copies are known to fit into the reserved space
}

// move is a message that compaction copies to the end of the log, or an unwritten message that is written there.
type move struct {
	refs  []Ref
	from  Loc
	to    Loc // the new position; set when the group is taken
	bytes []byte

	unwritten *transfer // nil for compaction
}

// plan chooses a segment older than active to compact, unless one is already in progress. It reports
// whether there is compaction work to do.
func (m *compactor) plan(active *segment, now time.Time) bool {
	full := m.Full()
	// If the disk has filled up meanwhile, the rest of the copies may not fit into the reserved space.
	if m.seg != nil && !m.seg.deleted && (m.fits || !full) {
		return true
	}
	if full {
		m.measureOldest(now)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	seg := m.segs.toCompact(active.number)
	if full {
		seg = m.segs.toCompactOnFullDisk(active.number, m.opts.ReserveBytes/4) // acks need the rest
	}
	if seg == nil {
		*m = compactor{Store: m.Store}
		return false
	}
	*m = compactor{Store: m.Store, seg: seg, scan: seg.scanner(), fits: full}
	return true
}

// prepareMoves scans the next part of the segment and returns copies of its live messages, encoded
// for the segment that the next group goes to.
func (m *compactor) prepareMoves() []move {
	if m.seg == nil || m.seg.deleted {
		return nil
	}
	m.mu.Lock()
	salt := m.next.salt
	m.mu.Unlock()
	var moves []move
	m.buf = m.buf[:0]
	for limit := m.scan.off + moveScan; m.scan.off < limit && len(m.buf) < moveBytes; {
		off := m.scan.off
		kind, payload, err := m.scan.next()
		if err != nil {
			m.endMove(err)
			break
		}
		if kind != recMessage && kind != recCopy {
			continue
		}
		if mv, ok := m.copyLive(kind, payload, Loc{m.seg.number, uint32(off)}, salt); ok {
			moves = append(moves, mv)
		}
	}
	return moves
}

// endMove stops compacting the segment when the scan ends with err. After io.EOF, all its live
// messages have been copied once the next group is written. If the segment still counts as live after
// that, acks are outstanding or it is damaged. It is then kept, so nothing is lost.
func (m *compactor) endMove(err error) {
	seg := m.seg
	if !errors.Is(err, io.EOF) {
		m.opts.Logger.Error("cannot compact a log segment; it is kept as it is", "file", segmentName(seg.number), "offset", m.scan.off, "err", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	seg.stuck = true
	m.seg = nil
}

// copyLive encodes a copy of a message for the queues that still hold it. It reports false if none
// does.
func (m *compactor) copyLive(kind byte, payload []byte, from Loc, salt uint32) (move, bool) {
	raw, err := parseMessage(kind, payload)
	if err != nil {
		return move{}, false // cannot happen: the scanner has validated the record
	}
	mv := move{from: from}
	counts := []uint32{}
	each := refSize(kind)
	for b := raw.refs; len(b) > 0; b = b[each:] {
		ref := parseRef(b)
		if n, ok := m.index.Live(ref, from); ok {
			mv.refs = append(mv.refs, ref)
			counts = append(counts, n)
		}
	}
	if len(mv.refs) == 0 {
		return move{}, false
	}
	start := len(m.buf)
	rec := Record{Time: raw.time, Exchange: string(raw.exchange), Key: string(raw.key), Props: raw.props, Body: raw.body}
	m.buf = appendMessage(m.buf, salt, &rec, mv.refs, counts)
	mv.bytes = m.buf[start:len(m.buf):len(m.buf)]
	return mv, true
}

// moved reports the new positions to the index once the copies are on disk, and updates the segments'
// live counts. A message that was acked in the meantime is subtracted from the old segment by its
// Ack, so its copy never counts as live.
func (c *committer) moved(moves []move) {
	for _, mv := range moves {
		n := 0
		for _, ref := range mv.refs {
			if c.index.Moved(ref, mv.from, mv.to) {
				n++
			}
		}
		c.mu.Lock()
		if mv.unwritten == nil {
			c.segs.get(mv.from.Segment).live -= int64(n)
			c.stats.Copied++
		}
		c.segs.appended(mv.to.Segment, len(mv.refs), len(mv.bytes))
		c.segs.get(mv.to.Segment).live -= int64(len(mv.refs) - n)
		c.mu.Unlock()
		for _, ref := range mv.refs {
			c.resolve(ref)
		}
	}
}

package store

import "slices"

// The least and the most that a Reader reads with one system call. Reading ahead takes 0.3 µs instead of
// 1.4 µs for each of many consecutive records of 100 bytes.
const minReadAhead, maxReadAhead = 4 << 10, 64 << 10

// Reader reads records that are mostly consecutive in the log. It fetches many records with one
// system call, and doubles its read-ahead while access stays sequential. The zero value is ready to
// use. A Reader is not safe for concurrent use.
type Reader struct {
	record  Record
	segment uint32
	salt    uint32
	from    int64 // offset in the segment at which buf begins
	buf     []byte
	ahead   int64 // size of the last read-ahead
}

// Read is like Store.Read. The record is valid until the next call.
func (r *Reader) Read(s *Store, loc Loc) (*Record, error) {
	return r.ReadIf(s, loc, func([]byte) bool { return true })
}

// ReadIf is like Read, but first passes the record's raw bytes to may. If may returns false, ReadIf
// returns nil without verifying or decoding the record. A record that does not fit in the buffer is
// returned without calling may.
func (r *Reader) ReadIf(s *Store, loc Loc, may func(raw []byte) bool) (*Record, error) {
	b := r.within(loc)
	if b == nil {
		r.fill(s, loc)
		b = r.within(loc)
	}
	switch {
	case b == nil: // the record is not yet on disk, is larger than the read-ahead, or the read-ahead has failed
		return &r.record, s.Read(loc, &r.record)
	case !may(b):
		return nil, nil //nolint:nilnil // nil means that may rejected the record
	}
	return &r.record, r.record.decode(loc, r.salt, b)
}

// within returns the record at loc if it is completely in the buffer, and otherwise nil.
func (r *Reader) within(loc Loc) []byte {
	at := int64(loc.Offset) - r.from
	if r.segment != loc.Segment || at < 0 || at+recHeader > int64(len(r.buf)) {
		return nil
	}
	b := r.buf[at:]
	if n := recHeader + int64(le.Uint32(b[4:])); n <= int64(len(b)) {
		return b[:n]
	}
	return nil
}

// fill reads part of the segment into the buffer, starting at loc. It leaves the buffer empty if the
// record is not on disk, or if the read fails, which may be because of another record.
func (r *Reader) fill(s *Store, loc Loc) {
	gap := int64(loc.Offset) - r.from - int64(len(r.buf))
	goesOn := r.segment == loc.Segment && int64(loc.Offset) >= r.from && gap < maxReadAhead/4
	r.buf = r.buf[:0]
	s.mu.Lock()
	seg := s.segs.get(loc.Segment)
	if s.buffered(loc) != nil || seg == nil || seg.file == nil {
		s.mu.Unlock()
		return
	}
	seg.readers++
	written := seg.size - int64(loc.Offset) // data beyond seg.size may be a partly written record
	s.mu.Unlock()
	defer s.release(seg)
	r.ahead = min(2*r.ahead, maxReadAhead)
	if !goesOn {
		r.ahead = minReadAhead
	}
	n := max(min(r.ahead, written), 0)
	r.buf = slices.Grow(r.buf, int(n))[:n]
	if _, err := seg.file.ReadAt(r.buf, int64(loc.Offset)); err != nil {
		r.buf = r.buf[:0]
		return
	}
	r.segment = loc.Segment
	r.salt = seg.salt
	r.from = int64(loc.Offset)
}

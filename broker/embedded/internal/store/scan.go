package store

import (
	"bytes"
	"errors"
	"fmt"
	"io"
)

// The reasons why bytes are not a valid record.
var (
	errShort    = errors.New("record is truncated")
	errChecksum = errors.New("checksum does not match")
)

// checkRecord validates and parses the record at the start of b. b may contain more data after it.
func checkRecord(b []byte, salt uint32) (kind byte, payload []byte, err error) {
	if len(b) < recHeader {
		return 0, nil, errShort
	}
	n := uint64(le.Uint32(b[4:]))
	if n > uint64(len(b)-recHeader) {
		return 0, nil, errShort
	}
	end := recHeader + int(n)
	if checksum(salt, b[4:end]) != le.Uint32(b) {
		return 0, nil, errChecksum
	}
	payload = b[recHeader:end:end]
	return b[8], payload, checkPayload(b[8], payload)
}

// scanner reads the records of a file sequentially.
type scanner struct {
	f    io.ReaderAt
	size int64
	salt uint32

	off int64 // file offset of the next record

	buf   []byte // the part of the file that is currently loaded
	start int64  // file offset of buf[0]
}

const scanBuffer = 1 << 20

// fill returns at least n bytes starting at s.off, or fewer at the end of the file.
func (s *scanner) fill(n int64) ([]byte, error) {
	if have := s.start + int64(len(s.buf)) - s.off; s.off < s.start || have < min(n, s.size-s.off) {
		if err := s.load(max(n, scanBuffer)); err != nil {
			return nil, err
		}
	}
	return s.buf[s.off-s.start:], nil
}

// load reads up to n bytes starting at s.off into buf.
func (s *scanner) load(n int64) error {
	n = min(n, s.size-s.off)
	if int64(cap(s.buf)) < n {
		s.buf = make([]byte, n)
	}
	s.buf = s.buf[:n]
	s.start = s.off
	if _, err := s.f.ReadAt(s.buf, s.off); err != nil {
		s.buf = s.buf[:0]
		return fmt.Errorf("read at %d: %w", s.off, err)
	}
	return nil
}

// badRecordError means that the bytes at the scanner's offset are not a valid record.
type badRecordError struct{ reason error }

func (e *badRecordError) Error() string { return e.reason.Error() }

// next returns the record at s.off and advances past it. The payload is valid until the next call.
// The error is io.EOF, a *badRecordError or an I/O error.
func (s *scanner) next() (kind byte, payload []byte, err error) {
	if s.off >= s.size {
		return 0, nil, io.EOF
	}
	b, err := s.fill(recHeader)
	if err != nil {
		return 0, nil, err
	}
	if len(b) >= recHeader {
		if n := recHeader + int64(le.Uint32(b[4:])); n > int64(len(b)) && n <= s.size-s.off {
			if b, err = s.fill(n); err != nil {
				return 0, nil, err
			}
		}
	}
	kind, payload, err = checkRecord(b, s.salt)
	if err != nil {
		return 0, nil, &badRecordError{err}
	}
	s.off += recHeader + int64(len(payload))
	return kind, payload, nil
}

// markAfter searches from the offset from for a mark record that says more than synced bytes of the
// file had been synced. It returns the offset of the first one, or -1.
func (s *scanner) markAfter(from, synced int64) (int64, error) {
	pattern := []byte{markBytes - recHeader, 0, 0, 0, recMark} // the length and kind fields of every mark
	back := s.off
	defer func() { s.off = back }()
	for s.off = from; s.off+markBytes <= s.size; {
		b, err := s.fill(markBytes)
		if err != nil {
			return -1, err
		}
		i := bytes.Index(b[4:], pattern)
		if i < 0 {
			s.off += int64(len(b)) - 4 - int64(len(pattern)) + 1
			continue
		}
		s.off += int64(i)
		if b, err = s.fill(markBytes); err != nil {
			return -1, err
		}
		if kind, p, err := checkRecord(b, s.salt); err == nil && kind == recMark && int64(le.Uint32(p[8:])) > synced {
			return s.off, nil
		}
		s.off++
	}
	return -1, nil
}

// damage is a range of a file that does not contain valid records.
type damage struct {
	from, to int64
	reason   string
	torn     bool // an interrupted write: there is no evidence that it was ever synced
}

// walker reads all records of a file and reports damaged parts.
type walker struct {
	scanner
	kind   uint16 // kindSegment or kindMeta
	newest bool   // the file may end in an interrupted write
	ended  bool   // set by walk once it has read the segment's end record

	record func(kind byte, payload []byte, off int64) error
	damage func(damage) error // called for each damaged part; returning nil continues the walk
}

// walk calls w.record for each record and w.damage for each damaged part. It returns the offset at
// which the valid data ends.
func (w *walker) walk() (int64, error) {
	for {
		off := w.off
		kind, payload, err := w.nextAllowed()
		bad, isBad := errors.AsType[*badRecordError](err)
		switch {
		case errors.Is(err, io.EOF):
			return off, w.eof()
		case isBad:
			torn, err := w.skip(bad.reason.Error())
			if err != nil || torn {
				return off, err
			}
			continue
		case err != nil:
			return off, err
		}
		if w.ended {
			if err := w.damage(damage{from: off, to: w.size, reason: "segment has data after its end record"}); err != nil {
				return off, err
			}
			return off, nil
		}
		w.ended = kind == recEnd
		if err := w.record(kind, payload, off); err != nil {
			return off, err
		}
	}
}

// nextAllowed is like next, but treats a record as bad if its kind does not belong in this kind of
// file. Only a bug could have written such a record.
func (w *walker) nextAllowed() (byte, []byte, error) {
	off := w.off
	kind, payload, err := w.next()
	if err == nil && !belongs(w.kind, kind) {
		w.off = off
		err = &badRecordError{fmt.Errorf("record of kind %d does not belong here", kind)}
	}
	return kind, payload, err
}

func belongs(file uint16, record byte) bool {
	switch record {
	case recMark, recLost:
		return true
	case recPut, recDelete:
		return file == kindMeta
	default:
		return file == kindSegment
	}
}

func (w *walker) eof() error {
	if w.newest || w.ended {
		return nil
	}
	return w.damage(damage{from: w.size, to: w.size, reason: "segment is truncated: its end record is missing"})
}

// skip reports the bad record at w.off to w.damage, as an interrupted write or as corruption. After
// corruption, it advances to the next valid record.
func (w *walker) skip(reason string) (torn bool, err error) {
	d := damage{from: w.off, to: w.size, reason: reason}
	mark, err := w.markAfter(d.from, d.from)
	if err != nil {
		return false, err
	}
	if w.newest && mark < 0 {
		d.torn = true
		return true, w.damage(d)
	}
	if d.to, err = w.resync(); err != nil {
		return false, err
	}
	if err := w.damage(d); err != nil {
		return false, err
	}
	w.off = d.to
	return false, nil
}

// resync returns the offset at which valid records resume after the bad one at w.off. It first tries
// the end given by the bad record's length field, and otherwise searches for the next mark.
func (w *walker) resync() (int64, error) {
	bad := w.off
	defer func() { w.off = bad }()
	if b, err := w.fill(recHeader); err != nil {
		return 0, err
	} else if len(b) >= recHeader {
		w.off += recHeader + int64(le.Uint32(b[4:]))
		next := w.off
		_, _, err := w.next()
		if _, isBad := errors.AsType[*badRecordError](err); !isBad && !errors.Is(err, io.EOF) {
			return next, err // after a failed read, intact records would count as damage
		}
		w.off = bad
	}
	mark, err := w.markAfter(bad+recHeader, -1)
	if mark < 0 {
		mark = w.size
	}
	return mark, err
}

package store

// internMax is the maximum number of exchange names and routing keys that replay interns. Interning
// avoids allocating the same string for every message.
const internMax = 4096

// markState tracks the mark records seen while a file is replayed.
type markState struct {
	group uint64
	end   int64 // end offset of the last mark if it says all before it is synced; else -1
}

func (m *markState) see(p []byte, off int64) {
	m.group = max(m.group, le.Uint64(p))
	m.end = -1
	if int64(le.Uint32(p[8:])) == off {
		m.end = off + markBytes
	}
}

// clean reports whether a file of this size ends with a mark that says everything before it is
// synced, as after a clean shutdown.
func (m *markState) clean(size int64) bool { return m.end == size }

// replay passes the records of the store's files to the index during Open.
type replay struct {
	index Index
	file  string
	f     file
	seg   *segment // the segment being replayed; nil for the journal
	mark  markState
	cuts  []tornTail

	buf   []byte // the scanner's buffer, reused for the next file
	refs  []Ref
	names map[string]string
	last  [2]string // the previous message's exchange and routing key
}

func (r *replay) damage(d damage) error {
	if d.torn {
		r.cuts = append(r.cuts, tornTail{f: r.f, name: r.file, damage: d})
		return nil
	}
	e := &CorruptError{File: r.file, Offset: d.from, Reason: d.reason}
	if r.seg != nil {
		e.Segment = r.seg.number
	}
	return e
}

func (r *replay) journal(j *journal, kind byte, p []byte, off int64) error {
	switch kind {
	case recMark:
		r.mark.see(p, off)
	case recPut:
		key, value := parsePut(p)
		j.set(key, append([]byte{}, value...))
	case recDelete:
		j.set(string(p), nil)
	}
	return nil
}

func parsePut(p []byte) (key string, value []byte) {
	n := le.Uint32(p)
	return string(p[4 : 4+n]), p[4+n:]
}

func (r *replay) segment(kind byte, p []byte, off int64) error {
	switch kind {
	case recMark:
		r.mark.see(p, off)
	case recMessage, recCopy:
		return r.message(kind, p, off)
	case recCounts:
		for ; len(p) > 0; p = p[copyBytes:] {
			r.index.Redelivered(parseRef(p), le.Uint32(p[refBytes:]))
		}
	case recAcks:
		for ; len(p) > 0; p = p[runBytes:] {
			first := parseRef(p)
			r.index.Acked(first.Queue, first.Seq, le.Uint64(p[refBytes:]))
		}
	}
	return nil
}

func (r *replay) message(kind byte, p []byte, off int64) error {
	raw, err := parseMessage(kind, p)
	if err != nil {
		return r.damage(damage{from: off, reason: err.Error()})
	}
	each := refSize(kind)
	r.refs = r.refs[:0]
	for b := raw.refs; len(b) > 0; b = b[each:] {
		r.refs = append(r.refs, parseRef(b))
	}
	m := Record{
		Time: raw.time, Props: raw.props, Body: raw.body,
		Exchange: r.name(0, raw.exchange), Key: r.name(1, raw.key),
	}
	r.seg.refs += int64(len(r.refs))
	r.seg.messages += recHeader + int64(len(p))
	r.index.Message(&m, r.refs, Loc{Segment: r.seg.number, Offset: uint32(off)})
	if kind == recCopy {
		for i, ref := range r.refs {
			if n := le.Uint32(raw.refs[i*copyBytes+refBytes:]); n > 0 {
				r.index.Redelivered(ref, n)
			}
		}
	}
	return nil
}

// name returns b as an interned string. which is 0 for an exchange name and 1 for a routing key.
func (r *replay) name(which int, b []byte) string {
	if string(b) == r.last[which] {
		return r.last[which]
	}
	s, ok := r.names[string(b)]
	if !ok {
		s = string(b)
		if r.names == nil {
			r.names = make(map[string]string)
		}
		if len(r.names) < internMax {
			r.names[s] = s
		}
	}
	r.last[which] = s
	return s
}

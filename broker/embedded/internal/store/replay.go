package store

// markState tracks the mark records seen while a file is replayed.
type markState struct {
	group  uint64
	synced int64 // how much of the file the last mark says was synced
	end    int64 // end offset of the last mark if it says all before it is synced; else -1
}

func (m *markState) see(p []byte, off int64) {
	m.group = max(m.group, le.Uint64(p))
	m.synced = int64(le.Uint32(p[8:]))
	m.end = -1
	if m.synced == off {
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

	buf  []byte // the scanner's buffer, reused for the next file
	refs []Ref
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
		Exchange: string(raw.exchange), Key: string(raw.key),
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

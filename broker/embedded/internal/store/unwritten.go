package store

// Unwritten is a message that Append or Transfer has accepted, but that could not be written. Read will
// not find it, and its position is reused for other records. Its slices are valid only during the call
// of Options.OnUnwritten.
type Unwritten struct {
	Record
	Refs []Ref

	// Transferred is true for the new record of a Transfer. Acking its refs also removes the original.
	Transferred bool
}

// Release stops counting one ref of an unwritten message as live. Compaction cannot move a record that
// does not exist, so the ref would keep its segment and all later ones from being deleted.
//
// Release returns a position in no segment, which replaces loc. The ref needs no ack afterwards, unless it
// belongs to a Transfer.
func (s *Store) Release(loc Loc) Loc {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.segs.acked(loc.Segment)
	return Loc{Offset: fileHeader} // segment numbers start at 1
}

// reportUnwritten passes the messages in p to Options.OnUnwritten.
func (c *committer) reportUnwritten(p *pending) {
	if c.opts.OnUnwritten == nil || len(p.buf) <= markBytes {
		return
	}
	transferred := make(map[Ref]bool, len(p.transfers))
	for _, t := range p.transfers {
		transferred[t.to[0]] = true
	}
	for rest := p.buf[markBytes:]; len(rest) > 0; {
		n := recHeader + int(le.Uint32(rest[4:]))
		u, ok := parseUnwritten(rest[:n], p.salt)
		if !ok {
			return // the new messages come before all other records
		}
		u.Transferred = transferred[u.Refs[0]]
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

package store

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// This file measures the live messages of the oldest segment while the disk is full. No other segment can be
// deleted before that one, and segment.liveBytes is far off if messages differ in size.

// usage is the result of reading a segment. It does not change afterwards.
type usage struct {
	at      time.Time
	live    int64            // segment.live before the segment was read
	size    int64            // segment.size at that time
	bytes   int64            // what compaction would have to copy
	byQueue map[uint32]int64 // those bytes by queue id; a message in several queues counts for each
}

// needsMeasuring reports whether the segment has changed since it was last read. While a backlog drains, it is
// read at most once per ProbeInterval.
func (g *segment) needsMeasuring(now time.Time) bool {
	u := g.usage
	return u == nil || (u.live != g.live || u.size != g.size) && now.Sub(u.at) >= ProbeInterval
}

// measureOldest updates the usage of the oldest segment if necessary.
func (m *compactor) measureOldest(now time.Time) {
	m.mu.Lock()
	seg := m.segs.list[0]
	needed := seg.needsMeasuring(now)
	u := &usage{at: now, live: seg.live, size: seg.size, byQueue: map[uint32]int64{}}
	scan := seg.scanner()
	m.mu.Unlock()
	if !needed {
		return
	}
	for {
		loc := Loc{seg.number, uint32(scan.off)}
		kind, payload, err := scan.next()
		if err != nil {
			break // compaction reports a damaged segment
		}
		if kind == recMessage || kind == recCopy {
			u.add(m.index, kind, payload, loc)
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	seg.usage = u
}

// add counts the message at loc if a queue still holds it.
func (u *usage) add(index Index, kind byte, payload []byte, loc Loc) {
	raw, err := parseMessage(kind, payload)
	if err != nil {
		return // cannot happen: the scanner has validated the record
	}
	size := int64(recHeader + len(payload))
	isLive := false
	for b := raw.refs; len(b) > 0; b = b[refSize(kind):] {
		ref := parseRef(b)
		if _, ok := index.Live(ref, loc); ok {
			u.byQueue[ref.Queue] += size
			isLive = true
		}
	}
	if isLive {
		u.bytes += size
	}
}

// OldestSegmentQueues returns the ids of the queues that have messages in the oldest segment, beginning with
// the one that has the most bytes there. It returns nil unless the disk is full. It does not block.
func (s *Store) OldestSegmentQueues() []uint32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.full || len(s.segs.list) == 0 || s.segs.list[0].usage == nil {
		return nil
	}
	bytes := s.segs.list[0].usage.byQueue
	return slices.SortedFunc(maps.Keys(bytes), func(a, b uint32) int {
		return cmp.Or(cmp.Compare(bytes[b], bytes[a]), cmp.Compare(a, b))
	})
}

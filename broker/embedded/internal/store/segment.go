package store

import (
	"fmt"
	"strconv"
	"strings"
)

const segmentSuffix = ".seg"

func segmentName(n uint32) string { return fmt.Sprintf("%010d%s", n, segmentSuffix) }

func segmentNumber(name string) (uint32, bool) {
	digits, ok := strings.CutSuffix(name, segmentSuffix)
	if !ok || len(digits) != 10 {
		return 0, false
	}
	n, err := strconv.ParseUint(digits, 10, 32)
	return uint32(n), err == nil && n > 0
}

// segment is one file of the log. The store keeps only totals for it, nothing per message.
type segment struct {
	number uint32
	salt   uint32
	file   file // nil until the committer has created the file

	size     int64 // bytes written to the file
	messages int64 // total size of the message records in it
	refs     int64 // number of refs (a message in one queue) ever written to it
	live     int64 // number of those refs that have not been acked

	usage *usage // the last measurement of its live messages; nil if there is none

	readers int  // number of reads in progress outside the lock
	deleted bool // the segment has been deleted; the last reader closes the file
	stuck   bool // compaction cannot move anything more out of it for now
}

// scanner returns a scanner for the records that have been written so far.
func (g *segment) scanner() scanner {
	return scanner{f: g.file, size: g.size, salt: g.salt, off: fileHeader}
}

// liveBytes estimates what compaction would have to copy, as if all messages had the same size.
func (g *segment) liveBytes() int64 {
	if g.refs == 0 {
		return 0
	}
	return int64(float64(g.messages) * float64(g.live) / float64(g.refs))
}

// segments lists the log's segments, numbered consecutively, oldest first. Store.mu protects it.
type segments struct{ list []*segment }

// get returns segment n, or nil if it has been deleted or does not exist yet.
func (s *segments) get(n uint32) *segment {
	if len(s.list) == 0 || n < s.list[0].number {
		return nil
	}
	if i := int(n - s.list[0].number); i < len(s.list) {
		return s.list[i]
	}
	return nil
}

// getOrAdd returns segment n, appending a new one with the given salt if it is not in the list. It
// may already be there from a roll that failed because the disk was full.
func (s *segments) getOrAdd(n, salt uint32) *segment {
	if g := s.get(n); g != nil {
		return g
	}
	g := &segment{number: n, salt: salt}
	s.list = append(s.list, g)
	return g
}

func (s *segments) appended(n uint32, refs, bytes int) {
	g := s.get(n)
	g.refs += int64(refs)
	g.live += int64(refs)
	g.messages += int64(bytes)
}

func (s *segments) acked(n uint32) {
	if g := s.get(n); g != nil {
		g.live--
	}
}

// oldestNeeded returns the number of the oldest segment that has live messages or is active.
func (s *segments) oldestNeeded(active uint32) uint32 {
	for _, g := range s.list {
		if g.live > 0 || g.number >= active {
			return min(g.number, active)
		}
	}
	return active
}

// deletable returns the oldest segment if it has no live messages and is older than the active one.
// Otherwise it returns nil.
func (s *segments) deletable(active uint32) *segment {
	if len(s.list) == 0 || s.list[0].number >= active || s.list[0].live > 0 {
		return nil
	}
	return s.list[0]
}

// toCompact returns the oldest segment if there are several closed ones and they are mostly unused, and
// otherwise nil.
func (s *segments) toCompact(active uint32) *segment {
	oldest := s.list[0]
	if oldest.number+1 >= active || oldest.stuck || !s.mostlyUnused(active) {
		return nil
	}
	return oldest
}

// toCompactOnFullDisk returns the oldest segment if its live messages take at most room bytes and
// compacting it frees space, and otherwise nil.
func (s *segments) toCompactOnFullDisk(active uint32, room int64) *segment {
	oldest := s.list[0]
	u := oldest.usage
	isMeasured := u != nil && u.size == oldest.size
	if oldest.number >= active || oldest.stuck || !isMeasured || u.bytes > room {
		return nil
	}
	if 2*u.bytes >= oldest.size && !s.mostlyUnused(active) {
		return nil
	}
	return oldest
}

// mostlyUnused estimates whether less than half of the data in the closed segments is live. Below that
// ratio, compacting the whole log frees more space than it copies.
func (s *segments) mostlyUnused(active uint32) bool {
	var closed, live int64
	for _, g := range s.list {
		if g.number >= active {
			break
		}
		closed += g.size
		live += g.liveBytes()
	}
	return live*2 < closed
}

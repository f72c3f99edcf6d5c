package fleet

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// OtherStore returns the name of the member whose job store counts, if that store's id is not id, and
// otherwise "". The store that counts is that of the member that has been in the fleet the longest.
// A member that is not in the state yet counts as the newest.
func (m *Member) OtherStore(id string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	firstID, first := m.firstWithStore(func(presence) bool { return true })
	if firstID == "" || firstID == m.id || first.Store == id {
		return ""
	}
	return first.Name
}

// IsFirstFor reports whether this is the longest-running member that has a job store and consumes the queue,
// or knows of no such member. It does not block.
func (m *Member) IsFirstFor(queue string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	id, _ := m.firstWithStore(func(p presence) bool {
		return p.Queues == "" || strings.Contains(p.Queues, queueHash(queue)) // a leader of release 0.5.0 leaves it empty
	})
	return id == "" || id == m.id
}

func (m *Member) firstWithStore(matches func(presence) bool) (firstID string, first presence) {
	for id, p := range m.copy.Members {
		if p.Store == "" || !p.Silent.IsZero() || !matches(p) {
			continue
		}
		if firstID == "" || cmp.Or(p.Joined.Compare(first.Joined), cmp.Compare(id, firstID)) < 0 {
			first = p
			firstID = id
		}
	}
	return firstID, first
}

// queueHashes returns presence.Queues. Hashes keep the state small.
func (o *Offer) queueHashes() string {
	if o.Store == "" {
		return ""
	}
	var hashes []string
	for _, queue := range slices.Sorted(maps.Values(o.Queues)) {
		hashes = append(hashes, queueHash(queue))
	}
	return strings.Join(hashes, " ")
}

func queueHash(queue string) string { return digest([]byte(queue))[:8] }

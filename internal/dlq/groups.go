package dlq

import (
	"cmp"
	"slices"
	"time"
)

// Group summarises dead letters that have the same task and reason, and whose errors differ only in
// numbers and identifiers.
type Group struct {
	ID     string `json:"group"` // the fingerprint
	Reason string `json:"reason,omitempty"`
	Task   string `json:"task,omitempty"`
	Count  int    `json:"count"`

	// FirstSeen and LastSeen are the earliest and the latest Letter.FirstSeen in the group. They are
	// nil if no message has that time.
	FirstSeen *time.Time `json:"first_seen,omitempty"`
	LastSeen  *time.Time `json:"last_seen,omitempty"`

	Error   string `json:"error,omitempty"` // the error after Normalize
	Example string `json:"example"`         // the id of the group's first message
}

// Groups counts dead letters by fingerprint. The zero value is ready to use. Its memory grows with
// the number of groups, not the number of messages.
type Groups struct{ byID map[string]*Group }

// Add counts one dead letter.
func (g *Groups) Add(l *Letter) {
	if g.byID == nil {
		g.byID = map[string]*Group{}
	}
	one := g.byID[l.Group]
	if one == nil {
		one = &Group{ID: l.Group, Reason: l.Reason, Task: l.Task, Error: Normalize(l.Error), Example: l.ID}
		g.byID[l.Group] = one
	}
	one.Count++
	if t := l.FirstSeen; t != nil {
		if one.FirstSeen == nil || t.Before(*one.FirstSeen) {
			one.FirstSeen = t
		}
		if one.LastSeen == nil || t.After(*one.LastSeen) {
			one.LastSeen = t
		}
	}
}

// List returns the groups, largest first. Groups of equal size are ordered by fingerprint.
func (g *Groups) List() []Group {
	list := make([]Group, 0, len(g.byID))
	for _, one := range g.byID {
		list = append(list, *one)
	}
	slices.SortFunc(list, func(a, b Group) int { return cmp.Or(b.Count-a.Count, cmp.Compare(a.ID, b.ID)) })
	return list
}

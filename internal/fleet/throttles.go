package fleet

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/fleet/throttle"
)

// This file carries what the package throttle decides: wants go with a member's report, and
// parts come with the state.

// Throttles has the member's parts of the limits that the fleet keeps together.
func (m *Member) Throttles() *throttle.Holder { return m.holder }

// addThrottles completes a report.
func (m *Member) addThrottles(r *report) {
	r.Parts = m.holder.Report()
	for name, limit := range m.holder.Offer() {
		r.Throttles = made(r.Throttles)
		r.Throttles[name] = encode(limit)
	}
}

// limits are the throttles that count, of those that this release can read.
func (s *state) limits() map[string]throttle.Limit {
	all := map[string]throttle.Limit{}
	for name, d := range s.Throttles {
		var l throttle.Limit
		if json.Unmarshal(d.Def, &l) == nil && l.Check() == nil {
			all[name] = l
		}
	}
	return all
}

// stoodStill ends the session of a process that was stopped for long. What it would read now is
// old, and may give it parts that others have by now.
func (s *session) stoodStill() bool {
	still := time.Since(s.ticked)
	if still > silentAfter {
		s.out.err = fmt.Errorf("this process has stood still for %v", still.Round(time.Second))
	}
	return still > silentAfter
}

// words is what the members have said of their parts. A report to the leader before may be
// about another table.
func (l *leader) words() map[string]throttle.Word {
	all := map[string]throttle.Word{}
	for id, a := range l.roll {
		all[id] = throttle.Word{}
		if r := a.report; r != nil && (r.Heard == l.state.Epoch || r.Bye) {
			all[id] = throttle.Word{Report: &r.Parts, Bye: r.Bye}
		}
	}
	return all
}

func (l *leader) deal() {
	if len(l.state.Throttles)+len(l.state.Parts.Hands) > 0 && l.state.Parts.Deal(l.state.limits(), l.words(), l.wall()) {
		l.permitsMoved = true
	}
}

// resetThrottle is the leader's part of OpResetThrottle.
func (l *leader) resetThrottle(name string) (starts int, err error) {
	if _, known := l.state.Throttles[name]; !known {
		return 0, missingError{"throttle", name}
	}
	starts = l.state.Parts.Reset(name)
	l.deal()
	return starts, nil
}

// ThrottleStatus is a limit, and who has its parts.
type ThrottleStatus struct {
	Name string `json:"name"`
	throttle.Limit
	Text     string        `json:"text"`     // the limit for people
	Versions int           `json:"versions"` // above 1: the instances differ about it
	Parts    []PartsStatus `json:"parts"`
	Conflict
}

// PartsStatus is what one pool of one instance may use; with Per, of all keys together.
type PartsStatus struct {
	ID      string `json:"id"`
	Name    string `json:"name"` // of the instance
	Pool    string `json:"pool"`
	Burst   int    `json:"burst"`
	Running int    `json:"running"`
}

func (s *state) throttleStatus() []ThrottleStatus {
	all, limits := []ThrottleStatus{}, s.limits()
	for _, name := range slices.Sorted(maps.Keys(limits)) {
		if d, l := s.Throttles[name], limits[name]; d.Orphaned.IsZero() {
			all = append(all, ThrottleStatus{name, l, l.String(), d.Versions, s.partsStatus(name), s.conflictOf(d)})
		}
	}
	return all
}

func (s *state) partsStatus(name string) []PartsStatus {
	all := []PartsStatus{}
	for _, h := range s.Parts.Hands {
		if h.Throttle != name || h.May == (throttle.Parts{}) {
			continue
		}
		i := slices.IndexFunc(all, func(p PartsStatus) bool { return p.ID == h.Member && p.Pool == h.Pool })
		if i < 0 {
			i, all = len(all), append(all, PartsStatus{ID: h.Member, Name: s.Members[h.Member].Name, Pool: h.Pool})
		}
		all[i].Burst += h.May[throttle.Starts]
		all[i].Running += h.May[throttle.Runs]
	}
	slices.SortStableFunc(all, func(a, b PartsStatus) int { return s.Members[a.ID].compare(s.Members[b.ID].Identity) })
	return all
}

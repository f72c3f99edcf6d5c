package fleet

import (
	"maps"
	"slices"

	"github.com/magne-actors/magne-actors/internal/fleet/throttle"
)

// A leader of protocol 0 reads the snapshot but not the updates after it. If it takes over after
// a crash, the permits in the snapshot are out of date, and it could hand out permits that are in
// use. So the snapshot shows such a leader all permits in the hands of a member that never
// answers. It then waits as it does for any crashed member: 25 s, and then the throttle's period.
// This is not possible for a throttle with keys, because its future keys are not known.

// reserveID is the id of the member that holds the permits in a snapshot.
const reserveID = "0000000000000000"

// actualPermits is the real table of a snapshot whose permits are reserved.
type actualPermits struct {
	Epoch int64          `json:"epoch"` // a leader of protocol 0 copies the field into its own states
	Parts throttle.Table `json:"parts"`
}

// hasOlderMember reports whether a member cannot read updates.
func (s *state) hasOlderMember() bool {
	for _, m := range s.Members {
		if m.Protocol < protocol {
			return true
		}
	}
	return false
}

// withPermitsReserved returns the snapshot of s that updates may follow.
func (s *state) withPermitsReserved() *state {
	var hands []throttle.Hand
	reserved := map[string]bool{}
	for name, l := range s.limits() {
		if l.Per == "" && s.Throttles[name].Orphaned.IsZero() {
			all := throttle.Parts{throttle.Starts: l.Burst, throttle.Runs: l.Running}
			hands, reserved[name] = append(hands, throttle.Hand{Seat: throttle.Seat{Throttle: name}, Member: reserveID, Held: all}), true
		}
	}
	if hands == nil {
		return s
	}
	out := *s
	out.Actual, out.Members = &actualPermits{s.Epoch, s.Parts}, maps.Clone(s.Members)
	out.Members[reserveID] = presence{Identity: Identity{Name: "(permits of the previous leader)"}, Joined: s.Since}
	out.Parts.Hands = slices.DeleteFunc(slices.Clone(s.Parts.Hands), func(h throttle.Hand) bool { return reserved[h.Throttle] })
	out.Parts.Hands = append(out.Parts.Hands, hands...)
	return &out
}

// restorePermits undoes withPermitsReserved in a state that was just read.
func (s *state) restorePermits() {
	if s.Actual != nil && s.Actual.Epoch == s.Epoch {
		s.Parts = s.Actual.Parts
		delete(s.Members, reserveID)
	}
	s.Actual = nil
}

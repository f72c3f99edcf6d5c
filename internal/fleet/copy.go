package fleet

import (
	"bytes"
	"slices"
	"time"
)

// This file keeps a member's copy of the state up to date.

// onCopy receives the whole state from a leader.
func (s *session) onCopy(body []byte) (err error) {
	old := s.copy
	next := s.copy
	if !bytes.Equal(body, old.body) {
		if next, err = readState(body); err != nil {
			return err
		}
	}
	if s.outdated(next.version, next.Leader) {
		return nil
	}
	s.adopt(next, next != old)
	if next != old {
		s.opts.Instance.Keep(next.Kept)
		s.compareDefinitions()
	}
	if next.Epoch != old.Epoch {
		s.reportToLeader()
	}
	return nil
}

// onUpdate receives a change of the state. A member that has missed one asks for the whole state.
func (s *session) onUpdate(body []byte) error {
	u, err := readUpdate(body)
	if err != nil || s.outdated(u.version, u.Leader) {
		return err
	}
	if !u.follows(s.copy) {
		if elapsed(s.sentViaQueue, beat) && !s.leaving {
			s.sendViaLeaderQueue(s.report())
		}
		return nil
	}
	next, err := s.copy.with(u)
	if err != nil {
		return err
	}
	s.adopt(next, !u.Progress.empty())
	if !u.Pauses.empty() || !u.Cancelled.empty() {
		s.opts.Instance.Keep(next.Kept)
	}
	if !u.Schedules.empty() || !u.Throttles.empty() || !u.Members.empty() {
		s.compareDefinitions()
	}
	return nil
}

// outdated reports whether the member's copy is newer than a message from a leader. If the copy is
// from a later epoch, the broker has lost the state and that leader never had it, so outdated sends
// it the copy.
func (s *session) outdated(v version, leader string) bool {
	if v.Epoch < s.copy.Epoch || v.Epoch == s.copy.Epoch && leader != s.copy.Leader {
		s.out.post(message(kindState, keyLeader, s.copy.encoded()))
		return true
	}
	return s.copy.after(v)
}

// adopt makes next the member's copy, and renews the lease of its permits.
func (s *session) adopt(next *state, progressChanged bool) {
	if s.problem != "" {
		s.log.Info("in the fleet", "name", s.opts.Name, "leader", next.Members[next.Leader].Name)
	}
	s.heard = time.Now()
	troubled := s.troubled
	if progressChanged {
		troubled = next.troubled()
	}
	s.locked(func() {
		s.copy = next
		s.troubled = troubled
		s.problem = ""
	})
	if s.opts.OnState != nil {
		s.opts.OnState()
	}
	if !s.leaving && !s.checkStalled() {
		s.holder.Heard(next.limits(), next.Parts)
	}
}

// troubled returns the sorted keys of the schedules that fail or have missed a run, and are not paused.
func (s *state) troubled() (keys []string) {
	for key, p := range s.Progress {
		if p.Pause == nil && (p.Error != "" || !p.Missed.IsZero()) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

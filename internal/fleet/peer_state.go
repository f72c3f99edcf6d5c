package fleet

import (
	"errors"

	"github.com/magne-actors/magne-actors/broker"
)

// A new instance that gets no state from a leader asks its peers for their copies. Otherwise it would
// consume a paused queue for as long as the leader hangs. It uses only the persistent pauses and
// cancelled ids from a peer's copy, because that copy does not prove that there is a leader.
const (
	kindStateRequest = "question"
	kindPeerState    = "hearsay"
)

func (s *session) askPeers() {
	if s.copy.Epoch == 0 && s.peerState == nil && !s.leaving {
		p := message(kindStateRequest, keyAll, nil)
		p.ReplyTo = s.id
		s.out.post(p)
	}
}

func (s *session) onStateRequest(d *broker.Delivery) error {
	if !isID(d.ReplyTo) {
		return errors.New("the request has no valid reply address")
	}
	if s.copy.Epoch > 0 {
		s.out.post(message(kindPeerState, d.ReplyTo, encode(&state{version: s.copy.version, Kept: s.copy.Kept})))
	}
	return nil
}

func (s *session) onPeerState(d *broker.Delivery) error {
	heard, err := readState(d.Body)
	if err == nil && (s.peerState == nil || heard.after(s.peerState.version)) {
		s.peerState = heard
		s.applyOverrides()
	}
	return err
}

// applyOverrides passes the persistent pauses and cancelled ids to the instance: those from the
// leader's state, or from a peer if no leader has sent one yet.
func (m *Member) applyOverrides() {
	best := m.copy
	if best.Epoch == 0 && m.peerState != nil {
		best = m.peerState
	}
	m.opts.Instance.Keep(best.Kept)
}

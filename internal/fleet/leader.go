package fleet

import (
	"cmp"
	"errors"
	"time"
)

// leader is what a session is besides, once the leader's queue delivers to it.
type leader struct {
	*session
	store
	nonce string // of the report behind all that was in the queue
	roll  roll

	state   *state // nil until the nonce is back
	unknown *unknown
	firing  *firing
}

// claim sends a nonce through the queue. When that is back, all stored states have been seen.
func claim(s *session) *leader {
	l := &leader{session: s, nonce: newID(), roll: roll{}, store: store{found: s.copy, wrote: time.Now()}}
	r := s.report()
	r.Nonce = l.nonce
	s.knock(r)
	return l
}

// takeOver goes on from a state in a new epoch.
func (l *leader) takeOver(from *state) {
	l.state, l.unknown, l.found, l.updates = from.clone(), unknownIn(from.body), nil, nil
	l.state.version, l.state.Leader, l.state.Since = version{Epoch: from.Epoch + 1}, l.id, l.wall()
	l.firing = &firing{leader: l, state: l.state}
	for id := range l.state.Members {
		l.roll.await(id, time.Now())
	}
	l.state.expire(l.wall())
	l.log.Info("leading the fleet", "epoch", l.state.Epoch)
	l.muster()
}

// take acts on a report.
func (l *leader) take(r *report) {
	if l.roll.enter(r, l.state.Epoch, time.Now()) {
		l.muster()
	}
	l.deal()
}

// muster brings the members of the state, and what they define, up to date with the roll.
func (l *leader) muster() {
	for id := range l.state.Members {
		if a := l.roll[id]; a == nil || a.left() {
			delete(l.state.Members, id)
		}
	}
	for _, r := range l.roll.present() {
		p := cmp.Or(l.state.Members[r.ID], presence{Identity: r.Identity, Joined: l.wall()})
		p.Protocol = r.Protocol
		l.state.Members[r.ID] = p
	}
	schedules, throttles := l.roll.takeProposals()
	l.state.Throttles.merge(throttles, l.roll.complete(), l.wall())
	l.firing.use(l.state.Schedules.merge(l.state.Schedules.separate(schedules), l.roll.complete(), l.wall()))
	l.dirty = true
}

func (l *leader) onTick() {
	if l.state == nil {
		if time.Since(l.wrote) > goneAfter {
			l.out.err = errors.New("our own message to the queue " + LeaderQueue + " has not come back")
		}
		return
	}
	if l.callRoll() || elapsed(l.wrote, rewriteAfter) {
		l.muster()
	}
	if l.state.expire(l.wall()) {
		l.dirty = true
	}
	if l.state.Parts.Tick(l.words()) {
		l.permitsMoved = true
	}
	if elapsed(l.copied, beat) && l.established() {
		l.broadcast(encode(l.confirmed.heartbeat()))
	}
	l.firing.all()
	l.deal()
}

// callRoll notes who is silent, and reports whether somebody is gone.
func (l *leader) callRoll() (gone bool) {
	for id, a := range l.roll {
		p, member := l.state.Members[id]
		switch silence := time.Since(a.heard); {
		case silence > goneAfter:
			delete(l.roll, id)
			if member {
				l.log.Warn("an instance of the fleet is gone without a goodbye", "name", p.Name, "pid", p.PID)
				gone = true
			}
		case member && silence > silentAfter && p.Silent.IsZero():
			p.Silent = l.wall().Add(-silence)
			l.state.Members[id], l.dirty = p, true
		case member && silence <= silentAfter && !p.Silent.IsZero() && !a.awaited:
			p.Silent = time.Time{}
			l.state.Members[id], l.dirty = p, true
		}
	}
	return gone
}

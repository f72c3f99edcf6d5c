package fleet

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// leader is what a session is besides, once the leader's queue delivers to it.
type leader struct {
	*session
	nonce string // of the report behind all that was in the queue
	found *state // the newest of that
	roll  roll

	state   *state // nil until the nonce is back
	unknown *unknown
	firing  *firing

	held           []heldState
	safe           version // the newest that the broker has confirmed
	dirty, writing bool
	waiting        []func() // for the next write
	wrote, copied  time.Time
}

// heldState is a delivery of the state without an ack.
type heldState struct {
	tag uint64
	version
}

// claim sends a nonce through the queue. When that is back, all stored states have been seen.
func claim(s *session) *leader {
	l := &leader{session: s, nonce: newID(), found: s.copy, roll: roll{}, wrote: time.Now()}
	r := s.report()
	r.Nonce = l.nonce
	s.knock(r)
	return l
}

// takeOver goes on from a state in a new epoch.
func (l *leader) takeOver(from *state) {
	l.state, _ = readState(from.body) // a copy of what was read before
	l.unknown = unknownOf(from.body, encode(l.state))
	l.state.version, l.state.Leader, l.state.Since = version{Epoch: from.Epoch + 1}, l.id, l.wall()
	l.firing = &firing{leader: l, state: l.state}
	for id := range l.state.Members {
		l.roll.await(id, time.Now())
	}
	l.state.expire(l.wall())
	l.log.Info("leading the fleet", "epoch", l.state.Epoch)
	l.muster()
}

// established reports whether the broker has a state of this epoch. Before that the leader
// tells nobody anything.
func (l *leader) established() bool { return l.state != nil && l.safe.Epoch == l.state.Epoch }

// onStored holds a state from the queue: one of ours, of a leader before, or a member's copy.
func (l *leader) onStored(d *broker.Delivery) error {
	s, err := readState(d.Body)
	if err != nil {
		return err
	}
	switch {
	case l.state == nil:
		if s.after(l.found.version) {
			l.found = s
		}
	case s.Epoch > l.state.Epoch, s.Epoch == l.state.Epoch && s.Leader != l.id:
		l.log.Warn("the broker had lost the state of the fleet: going on from a copy")
		l.takeOver(s)
	}
	l.held = append(l.held, heldState{d.Tag, s.version})
	l.release()
	return nil
}

// release acks the states that the broker has a newer one of, or a second one.
func (l *leader) release() {
	seen := map[version]bool{}
	l.held = slices.DeleteFunc(l.held, func(h heldState) bool {
		spare := l.safe.after(h.version) || seen[h.version]
		if seen[h.version] = true; spare {
			_ = l.queue.Settle(h.tag, broker.Ack) // or the deliveries end
		}
		return spare
	})
}

// write stores the state if it has changed. What changes meanwhile goes with the next write.
func (l *leader) write() {
	if !l.dirty || l.writing {
		return
	}
	s, waiting := l.state, l.waiting
	s.Seq++
	body := l.unknown.addTo(encode(s))
	l.dirty, l.writing, l.waiting, l.wrote = false, true, nil, time.Now()
	l.out.send(message(kindState, keyLeader, body), func(err error) {
		if err != nil {
			l.out.err = fmt.Errorf("store the state: %w", err)
			return
		}
		l.writing, l.safe, s.body = false, s.version, body
		l.release()
		l.copyTo(keyAll)
		if s != l.state {
			return // it was replaced, with what those who wait have changed in it
		}
		for _, then := range waiting {
			then()
		}
		l.firing.all()
	})
}

func (l *leader) copyTo(key string) {
	if !l.established() {
		return
	}
	if key == keyAll {
		l.copied = time.Now()
	}
	l.out.post(message(kindState, key, l.state.body))
}

func (l *leader) onReport(d *broker.Delivery) error {
	r := new(report)
	if err := json.Unmarshal(d.Body, r); err != nil {
		return err
	}
	if !isID(r.ID) {
		return errors.New("it has no id of a member")
	}
	if d.Redelivered && !r.Bye {
		return nil // it was for the leader before, and may be the last word of that very one
	}
	if l.state == nil {
		l.roll.enter(r, 0, time.Now())
		if r.Nonce == l.nonce {
			l.takeOver(l.found)
		}
		return nil
	}
	if d.RoutingKey == keyLeader && !r.Bye {
		l.copyTo(r.ID)
	}
	l.take(r)
	return nil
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
		l.dirty = true
	}
	if elapsed(l.copied, beat) {
		l.copyTo(keyAll)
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

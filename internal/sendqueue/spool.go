package sendqueue

import (
	"errors"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// This file is what goes into the spool, and what becomes of it there.

// diverts reports whether what there is to publish goes into the spool.
func (b *book) diverts(now time.Time) bool {
	switch l := &b.link; {
	case !b.spool:
		return false
	case b.final, b.once && !l.up:
		return true
	case b.sending > 0 && now.Sub(b.fedAt) >= b.spoolAfter: // the session does not take it
		return true
	case !b.link.blocked.IsZero():
		return now.Sub(b.link.blocked) >= b.spoolAfter
	case l.up && b.out == 0 && !now.Before(b.link.resume): // one has to find out whether it is over
		return false
	default:
		return (!l.up || l.trouble != nil) && now.Sub(l.away) >= b.spoolAfter
	}
}

// divert puts into the spool what the broker does not take: what it has been sent, too,
// while it blocks us, and its copy is held back until the broker has answered.
func (b *book) divert() {
	for _, e := range b.live.inOrder() {
		switch {
		case e.answered || !b.storable(e):
		case e.place == sending:
			e.leaves = true
			b.cut()
		case e.place != flying || !b.link.blocked.IsZero():
			b.take(e)
			b.store(e)
		}
	}
}

// storable reports whether e may be put into the spool: a delay there would begin when
// the broker is back.
func (b *book) storable(e *entry) bool {
	return b.spool && e.stored == notStored && e.delayed == ""
}

// store puts e into the spool, if it may be.
func (b *book) store(e *entry) bool {
	if !b.storable(e) {
		return false
	}
	e.stored = storing
	b.storing++
	b.order(order{kind: orderPut, e: e})
	return true
}

// kept is the spool's answer. e.release is set when there is no error.
func (b *book) kept(e *entry, err error, now time.Time) {
	b.storing--
	e.stored = notStored
	switch {
	case err != nil:
		b.unkept(e, err, now)
	case e.answered: // meanwhile: confirmed, or given up
		b.decide(e, false)
	default:
		e.stored = held
		b.answer(e, nil)
	}
}

// unkept: the spool has no room for e, or cannot keep it.
func (b *book) unkept(e *entry, err error, now time.Time) {
	why := e.last
	e.stored, e.last = unstorable, err
	switch {
	case e.answered:
		b.forget(e)
	case e.place != aside:
	case errors.Is(err, broker.ErrInvalid):
		b.reject(e, err)
	case b.once && why != nil:
		b.answer(e, errors.Join(why, err))
	default:
		b.place(e, now)
	}
}

// released says whether the owner of e, which is in the spool, wants it published. The
// broker may still have it, and confirm it.
func (b *book) released(e *entry, keep bool) {
	switch {
	case e.stored != held: // the broker has confirmed it
	case keep && e.place != aside:
		e.released = true
	default:
		b.decide(e, keep)
	}
}

// decide tells the spool what becomes of its copy.
func (b *book) decide(e *entry, keep bool) {
	b.order(order{kind: orderRelease, e: e, keep: keep})
	e.stored = notStored
	b.forget(e)
}

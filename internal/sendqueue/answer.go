package sendqueue

import (
	"errors"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// This file is how publications end: answered by the broker or the spool, at the end of
// their context, and at that of the Outbox.

// cancel says that the time of e is over.
func (b *book) cancel(e *entry, cause error) {
	switch {
	case e.answered:
	case e.seq == 0: // it is on its way to add
		e.ended = cause
	case e.place == sending: // it goes no further
		e.ended = cause
		b.cut()
	default: // one that is being stored is withdrawn when that is done
		b.take(e)
		b.fail(e, cause)
	}
}

// cut has the sender give back what it has.
func (b *book) cut() {
	if !b.recalled && b.sending > 0 {
		b.recalled = true
		b.order(order{kind: orderCut})
	}
}

// fail answers e with why it goes no further, and what that says of its fate.
func (b *book) fail(e *entry, cause error) {
	switch why := b.why(e); {
	case e.place == flying || e.maybe || e.stored == storing:
		b.answer(e, fmt.Errorf("%w: %w", broker.ErrUnknown, cause))
	case why != nil && !errors.Is(cause, b.errBlocked):
		b.answer(e, fmt.Errorf("not published: %w: %w", cause, why))
	default:
		b.answer(e, fmt.Errorf("not published: %w", cause))
	}
}

// reject answers e with an error that no other try can help.
func (b *book) reject(e *entry, err error) {
	if no, ok := errors.AsType[*barred](err); ok {
		err = no.error
	}
	if e.maybe {
		err = fmt.Errorf("%w; of an earlier try: %w", err, broker.ErrUnknown)
	}
	b.answer(e, err)
}

// why is what e has waited for.
func (b *book) why(e *entry) error {
	switch {
	case e.last != nil:
		return e.last
	case !b.link.blocked.IsZero():
		return b.blockedError()
	}
	return b.link.trouble
}

func (b *book) blockedError() error { return fmt.Errorf("%w: %s", b.errBlocked, b.link.blockedBy) }

func (b *book) answer(e *entry, err error) {
	e.answered = true
	b.open--
	b.order(order{kind: orderAnswer, e: e, err: err})
	b.forget(e)
}

// forget ends the book's interest in e, when nothing of it is under way.
func (b *book) forget(e *entry) {
	if e.answered && e.place == aside && e.stored != storing && e.stored != held {
		delete(b.live, e)
	}
}

// close takes nothing new.
func (b *book) close() { b.closing = true }

// expire gives up what is unanswered: it goes into the spool, or fails.
func (b *book) expire(now time.Time) {
	b.closing, b.final, b.link.up = true, true, false
	b.abandon(b.errClosed, now)
}

// stalled reports whether the session has taken and answered nothing for too long.
func (b *book) stalled(now time.Time) bool {
	return b.patience > 0 && b.open > 0 && b.link.up && now.Sub(b.moved) >= b.patience
}

// stall gives up the session.
func (b *book) stall(now time.Time) {
	b.link.up, b.link.trouble = false, ErrStalled
	b.abandon(ErrStalled, now)
}

// abandon has nothing wait for the session that there was.
func (b *book) abandon(cause error, now time.Time) {
	for _, e := range b.live.inOrder() {
		switch {
		case e.answered || e.stored == storing:
		case e.place == sending:
			b.cut()
			if !b.storable(e) {
				e.ended = cause
			}
		case e.place == flying && b.store(e): // the end of the session says whether it counts
		case e.place == flying:
			b.fail(e, cause)
		default:
			b.take(e)
			b.place(e, now)
		}
	}
}

// closed reports whether all is answered, after close.
func (b *book) closed() bool { return b.closing && b.open == 0 && b.storing == 0 && b.sending == 0 }

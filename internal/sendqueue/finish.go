package sendqueue

import (
	"errors"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// This file handles how publications finish: with a result from the broker or the spool, because
// their context ended, or because the Queue was closed.

// cancel fails e with cause, for example because its context has ended.
func (t *tracker) cancel(e *entry, cause error) {
	switch {
	case e.finished:
	case e.seq == 0: // add has not seen e yet, and will fail it
		e.cancelled = cause
	case e.place == sending: // fail it once the sender has reported back
		e.cancelled = cause
		t.interruptSender()
	default: // if e is being written to the spool, onSpooled withdraws it
		t.take(e)
		t.fail(e, cause)
	}
}

// interruptSender makes the sender return all publications that it has not sent yet.
func (t *tracker) interruptSender() {
	if !t.interrupted && t.sending > 0 {
		t.interrupted = true
		t.emit(effect{kind: effectInterrupt})
	}
}

// fail finishes e with cause. The error says whether e may have reached the broker, and otherwise why
// it was still waiting.
func (t *tracker) fail(e *entry, cause error) {
	switch why := t.waitReason(e); {
	case e.place == inFlight || e.maybeArrived || e.stored == storing:
		t.finish(e, fmt.Errorf("%w: %w", broker.ErrUnknown, cause))
	case why != nil && !errors.Is(cause, t.errBlocked) && !errors.Is(cause, why):
		t.finish(e, fmt.Errorf("not published: %w: %w", cause, why))
	default:
		t.finish(e, fmt.Errorf("not published: %w", cause))
	}
}

// reject finishes e with a permanent error, which a retry cannot fix.
func (t *tracker) reject(e *entry, err error) {
	if no, ok := errors.AsType[*beforeError](err); ok {
		err = no.error
	}
	if e.maybeArrived {
		err = fmt.Errorf("%w; an earlier attempt: %w", err, broker.ErrUnknown)
	}
	t.finish(e, err)
}

// waitReason returns the error that has kept e from being published, if any.
func (t *tracker) waitReason(e *entry) error {
	switch {
	case e.lastErr != nil:
		return e.lastErr
	case !t.session.blocked.IsZero():
		return t.blockedError()
	}
	return t.session.failure
}

func (t *tracker) blockedError() error {
	return fmt.Errorf("%w: %s", t.errBlocked, t.session.blockedReason)
}

func (t *tracker) finish(e *entry, err error) {
	e.finished = true
	t.open--
	t.emit(effect{kind: effectFinish, e: e, err: err})
	t.forget(e)
}

// forget stops tracking e once it has its result and no send or spool operation for it is in
// progress.
func (t *tracker) forget(e *entry) {
	if e.finished && e.place == unqueued && e.stored != storing && e.stored != held {
		delete(t.live, e)
	}
}

// close makes add fail all further publications.
func (t *tracker) close() { t.closing = true }

// expire handles the end of Close's context: each pending publication is spooled or fails.
func (t *tracker) expire(now time.Time) {
	t.closing = true
	t.final = true
	t.session.up = false
	t.abandon(t.errClosed, now)
}

// stalled reports whether the session has neither accepted nor confirmed a publication for the stall
// timeout.
func (t *tracker) stalled(now time.Time) bool {
	return t.stallTimeout > 0 && t.open > 0 && t.session.up && now.Sub(t.lastProgress) >= t.stallTimeout
}

// stall abandons a session that has stalled.
func (t *tracker) stall(now time.Time) {
	t.session.up = false
	t.session.failure = ErrStalled
	t.abandon(ErrStalled, now)
}

// abandon stops waiting for the current session. Each pending publication is spooled, fails, or is
// queued for the next session.
func (t *tracker) abandon(cause error, now time.Time) {
	for _, e := range t.live.inOrder() {
		switch {
		case e.finished || e.stored == storing:
		case e.place == sending:
			t.interruptSender()
			if !t.storable(e) {
				e.cancelled = cause
			}
		case e.place == inFlight && t.store(e): // the spooled copy is withdrawn if the broker still confirms e
		case e.place == inFlight:
			t.fail(e, cause)
		default:
			t.take(e)
			t.place(e, now)
		}
	}
}

// closed reports whether close was called and all publications have finished.
func (t *tracker) closed() bool { return t.closing && t.open == 0 && t.storing == 0 && t.sending == 0 }

package sendqueue

import (
	"errors"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/restart"
)

// settings configures a tracker. Most fields come from Options.
type settings struct {
	backoff               restart.Backoff
	once                  bool
	failBlocked           bool
	spool                 bool
	spoolAfter            time.Duration
	stallTimeout          time.Duration  // 0 means that a session never counts as stalled
	burst                 int            // maximum number of publications that the sender holds
	random                func() float64 // in [0, 1)
	errBlocked, errClosed error
}

const (
	// pollEvery is how often the session is checked for connection.blocked, if there is a spool or
	// FailBlocked is set. It is also the resolution of SpoolAfter.
	pollEvery = 100 * time.Millisecond
	// spoolAfterRefusals is the number of refusals after which a publication is spooled.
	spoolAfterRefusals = 2
	// maxLost is how often a publication may be lost with its connection before it is sent on its
	// own. Otherwise a message that makes the broker disconnect would cause all other messages in
	// flight to be resent again and again.
	maxLost = 3
)

// effectKind is the kind of action that the tracker asks the event loop to perform.
type effectKind uint8

const (
	effectFinish    effectKind = iota + 1 // report the result of e to the caller of Put
	effectSpool                           // write e to the spool
	effectRelease                         // tell the spool whether to publish or withdraw its copy of e
	effectInterrupt                       // interrupt the sender's current call
)

type effect struct {
	kind effectKind
	e    *entry
	err  error // for effectFinish: nil if the broker or the spool has accepted e
	keep bool
}

// tracker is the state machine that decides what happens to each publication. It does no I/O. Its
// methods receive events with their time, and append the resulting actions to effects.
type tracker struct {
	settings
	backlog
	session sessionState
	effects []effect

	seq          uint64
	live         entries   // entries that are pending, in flight or being spooled
	open         int       // number of entries without a result
	storing      int       // number of entries being written to the spool
	sending      int       // number of entries that the sender has not reported back on
	sendingSince time.Time // when the sender got its current entry
	interrupted  bool      // the sender is returning its entries, and gets no new ones until it is done
	outstanding  int       // number of entries that are sending or inFlight
	settling     bool      // an entry was lost; wait for the others in flight, so that resending keeps the order
	alone        bool      // an entry that must be sent on its own is in flight
	poll         time.Time // when checkBlocked runs next
	lastProgress time.Time // when the session last accepted or confirmed an entry, or declared delay queues
	closing      bool
	final        bool // the context of Close has ended
}

func newTracker(s settings, now time.Time) *tracker {
	return &tracker{settings: s, live: entries{}, session: sessionState{tries: restart.Series{Backoff: s.backoff}, outageSince: now}}
}

func (t *tracker) emit(o effect) { t.effects = append(t.effects, o) }

// add starts tracking a new publication.
func (t *tracker) add(e *entry, now time.Time) {
	t.seq++
	e.seq = t.seq
	t.live[e] = struct{}{}
	t.open++
	if t.open == 1 {
		t.lastProgress = now
	}
	switch {
	case t.closing:
		t.fail(e, t.errClosed)
	case e.cancelled != nil: // its context ended before it was added
		t.fail(e, e.cancelled)
	case t.failBlocked && !t.session.blocked.IsZero():
		t.fail(e, t.blockedError())
	default:
		t.place(e, now)
	}
}

// place queues e for sending. If the broker is unavailable, it may spool or fail e instead.
func (t *tracker) place(e *entry, now time.Time) {
	switch {
	case t.shouldSpool(now) && t.store(e):
	case t.final, t.once && !t.session.up:
		t.fail(e, t.errClosed)
	default:
		t.wait(e)
	}
}

// nextToSend returns the entry to pass to the sender next, or nil if none may be sent now.
func (t *tracker) nextToSend(now time.Time) *entry {
	if !t.session.up || t.sending >= t.burst || t.interrupted || t.settling || t.alone || len(t.waiting) == 0 || now.Before(t.session.resume) {
		return nil
	}
	if e := t.waiting[0]; !e.mustSendAlone() || t.outstanding == 0 {
		return e
	}
	return nil
}

func (e *entry) mustSendAlone() bool { return e.lost >= maxLost }

// markSending records that e was passed to the sender.
func (t *tracker) markSending(e *entry, now time.Time) {
	t.take(e)
	e.place = sending
	e.tries++
	t.sending++
	if t.sending == 1 {
		t.sendingSince = now
	}
	t.alone = e.mustSendAlone()
	t.outstanding++
}

// errInterrupted means that the sender was interrupted before the session had accepted the
// publication.
var errInterrupted = errors.New("interrupted")

// onSent handles the sender's report on e. err is nil if the session has accepted it.
func (t *tracker) onSent(e *entry, err error, now time.Time) {
	t.sending--
	t.sendingSince = now
	t.interrupted = t.sending > 0 && (t.interrupted || err != nil && !isFinal(err))
	switch {
	case err != nil && !e.early:
		t.leaveFlight(e)
		t.onNotSent(e, err, now)
		return
	case e.cancelled != nil && !e.early:
		e.place = inFlight
		t.fail(e, e.cancelled)
	default:
		e.place = inFlight
	}
	t.lastProgress = now
	if e.early {
		e.early = false
		t.onConfirm(e, e.earlyErr, now)
	}
}

// onNotSent handles an entry that the session did not accept. It fails, spools or requeues e.
func (t *tracker) onNotSent(e *entry, err error, now time.Time) {
	interrupted := errors.Is(err, errInterrupted)
	leaves := e.spoolOnReturn
	e.spoolOnReturn = false
	switch {
	case isFinal(err):
		t.reject(e, err)
	case e.cancelled != nil:
		t.fail(e, e.cancelled)
	case leaves && t.store(e):
	case t.once && !interrupted:
		t.onRefused(e, err, now)
	default:
		e.tries--
		if !interrupted {
			t.session.failed(err, now, t.random())
		}
		t.place(e, now)
	}
}

// isFinal reports whether err is permanent, so that retrying cannot help. Such a message is not
// spooled, because it is easier to notice if it stays with its sender.
func isFinal(err error) bool {
	_, no := errors.AsType[*beforeError](err)
	return no || slices.ContainsFunc([]error{broker.ErrInvalid, broker.ErrUnroutable, broker.ErrTopology, broker.ErrStale, broker.ErrForbidden},
		func(is error) bool { return errors.Is(err, is) })
}

// leaveFlight records that e is no longer with the sender or the broker.
func (t *tracker) leaveFlight(e *entry) {
	e.place = unqueued
	t.alone = false
	t.outstanding--
	if t.outstanding == 0 {
		t.settling = false
	}
}

// onConfirm handles the outcome that the session reports for e: a confirm, a refusal, a return, or a
// lost connection.
func (t *tracker) onConfirm(e *entry, err error, now time.Time) {
	if e.place == sending { // the confirm overtook the sender's report; onSent handles it
		e.early = true
		e.earlyErr = err
		return
	}
	t.leaveFlight(e)
	t.lastProgress = now
	unknown := err != nil && !isFinal(err) && !errors.Is(err, broker.ErrRefused)
	if unknown {
		t.onUnknown(e, err, now)
	} else {
		t.session.endOutage(now)
	}
	switch {
	case e.stored == held && err == nil:
		t.releaseCopy(e, false)
	case e.stored == held && e.released:
		t.releaseCopy(e, true)
	case e.finished:
		t.forget(e)
	case err == nil:
		t.finish(e, nil)
	case errors.Is(err, broker.ErrUnroutable) && e.delayed != "" && !e.returnedOnce && !t.final:
		e.returnedOnce = true // retry once, after the delay queues have been declared again
		t.wait(e)
	case isFinal(err):
		t.reject(e, err)
	case e.stored == storing: // the spool's result decides what happens to e
		e.lastErr = err
	case unknown && !t.once:
		t.resend(e, now)
	default:
		t.onRefused(e, err, now)
	}
}

// onUnknown records that e may or may not have arrived. Other entries in flight are probably affected
// too, so sending pauses until they have all been reported.
func (t *tracker) onUnknown(e *entry, err error, now time.Time) {
	e.maybeArrived = true
	e.lastErr = err
	e.lost++
	if t.session.up && !t.once && !t.settling && !now.Before(t.session.resume) { // otherwise another entry has already reported this failure
		t.session.failed(err, now, t.random())
	}
	t.settling = t.outstanding > 0
}

// resend queues e again at its original position. An entry that was lost even when sent on its own
// waits for a growing backoff instead, so that other entries can pass it.
func (t *tracker) resend(e *entry, now time.Time) {
	if e.lost > maxLost && !t.shouldSpool(now) && !t.final {
		begin := now
		if t.session.resume.After(now) {
			begin = t.session.resume
		}
		t.waitUntil(e, begin.Add(t.backoff.Delay(e.lost-maxLost, t.random())))
		return
	}
	t.place(e, now)
}

// onRefused handles a temporary failure of e. It schedules a retry, or spools or fails e.
func (t *tracker) onRefused(e *entry, err error, now time.Time) {
	e.refused++
	e.lastErr = err
	switch {
	case e.refused >= spoolAfterRefusals && t.store(e):
	case t.once:
		t.finish(e, err)
	case t.final:
		t.place(e, now)
	default:
		t.waitUntil(e, now.Add(t.backoff.Delay(e.refused, t.random())))
	}
}

// onSessionEnded handles the loss of the session.
func (t *tracker) onSessionEnded(err error, now time.Time) {
	if !t.session.up {
		return
	}
	t.session.ended(err, now)
	t.settling = t.outstanding > 0
	if !t.once {
		return
	}
	for _, e := range t.live.inOrder() { // with Once, queued entries do not wait for another session
		if e.place == waiting || e.place == later {
			t.take(e)
			t.place(e, now)
		}
	}
}

// tick performs the time-based work that is due.
func (t *tracker) tick(now time.Time) {
	t.promoteDue(now)
	if !now.Before(t.poll) {
		t.poll = now.Add(pollEvery)
		t.checkBlocked(now)
	}
}

// checkBlocked fails or spools pending entries if the broker is blocked or has been unavailable for
// too long.
func (t *tracker) checkBlocked(now time.Time) {
	if t.failBlocked && !t.session.blocked.IsZero() {
		for _, e := range t.live.inOrder() {
			if e.place != inFlight && e.stored != storing {
				t.cancel(e, t.blockedError())
			}
		}
	}
	if t.shouldSpool(now) {
		t.spoolPending()
	}
}

// needsPolling reports whether checkBlocked has to run periodically.
func (t *tracker) needsPolling() bool { return (t.spool || t.failBlocked) && t.open > 0 }

// nextTick returns the time at which tick next has work to do, unless another event comes first.
func (t *tracker) nextTick(now time.Time) time.Time {
	next := now.Add(time.Hour)
	if len(t.later) > 0 {
		next = earlier(next, t.later[0].due)
	}
	if len(t.waiting) > 0 && now.Before(t.session.resume) {
		next = earlier(next, t.session.resume)
	}
	if t.needsPolling() {
		next = earlier(next, t.poll)
	}
	if t.stallTimeout > 0 && t.open > 0 && t.session.up {
		next = earlier(next, t.lastProgress.Add(t.stallTimeout))
	}
	return next
}

func earlier(x, y time.Time) time.Time {
	if y.Before(x) {
		return y
	}
	return x
}

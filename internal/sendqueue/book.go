package sendqueue

import (
	"errors"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/restart"
)

// settings are what a book goes by.
type settings struct {
	backoff               restart.Backoff
	once                  bool
	failBlocked           bool
	spool                 bool
	spoolAfter            time.Duration
	patience              time.Duration  // 0: for ever
	burst                 int            // what the sender may have at once
	random                func() float64 // in [0, 1)
	errBlocked, errClosed error
}

const (
	// pollEvery is how often the session is asked whether the broker blocks us, where
	// somebody wants to know, and how exactly SpoolAfter is kept.
	pollEvery = 100 * time.Millisecond
	// refusedTwice: then a publication goes into the spool.
	refusedTwice = 2
	// maxLost is how often a publication may be lost with others. Then it goes alone: a
	// message that makes the broker close the connection would have all others that are
	// with the broker published again and again.
	maxLost = 3
)

// orderKind is what the owner has to do for a book.
type orderKind uint8

const (
	orderAnswer  orderKind = iota + 1 // tell e's owner
	orderPut                          // put e into the spool
	orderRelease                      // tell the spool of e, to keep it or not
	orderCut                          // end the call of the sender
)

type order struct {
	kind orderKind
	e    *entry
	err  error // of the answer: nil when the broker or the spool has e
	keep bool
}

// book says what becomes of each publication. It is pure: its methods say what
// happened at which time, orders collects what is to be done about it.
type book struct {
	settings
	shelf
	link   link
	orders []order

	seq      uint64
	live     entries   // not answered, or with the broker, or being stored
	open     int       // not answered
	storing  int       // being written to the spool
	sending  int       // with the sender, until it says what became of them
	fedAt    time.Time // since when it has the first of them
	recalled bool      // it gives them back: until then it gets no others
	out      int       // sending or flying
	settling bool      // some were lost: the others are waited for, so that the order is kept
	alone    bool      // a suspect is with the broker
	poll     time.Time // of the next look at what takes long
	moved    time.Time // when something was last taken or answered
	closing  bool
	final    bool // the time for closing is over
}

func newBook(s settings, now time.Time) *book {
	return &book{settings: s, live: entries{}, link: link{tries: restart.Series{Backoff: s.backoff}, away: now}}
}

func (b *book) order(o order) { b.orders = append(b.orders, o) }

// add takes a new publication.
func (b *book) add(e *entry, now time.Time) {
	b.seq++
	e.seq = b.seq
	b.live[e] = struct{}{}
	if b.open++; b.open == 1 {
		b.moved = now
	}
	switch {
	case b.closing:
		b.fail(e, b.errClosed)
	case e.ended != nil: // before it came here
		b.fail(e, e.ended)
	case b.failBlocked && !b.link.blocked.IsZero():
		b.fail(e, b.blockedError())
	default:
		b.place(e, now)
	}
}

// place puts e where it goes next: into the spool while the broker takes nothing.
func (b *book) place(e *entry, now time.Time) {
	switch {
	case b.diverts(now) && b.store(e):
	case b.final, b.once && !b.link.up:
		b.fail(e, b.errClosed)
	default:
		b.wait(e)
	}
}

// offer returns what is to be published next, if now is the time.
func (b *book) offer(now time.Time) *entry {
	if !b.link.up || b.sending >= b.burst || b.recalled || b.settling || b.alone || len(b.waiting) == 0 || now.Before(b.link.resume) {
		return nil
	}
	if e := b.waiting[0]; !e.suspect() || b.out == 0 {
		return e
	}
	return nil
}

func (e *entry) suspect() bool { return e.lost >= maxLost }

// fed says that the sender has e.
func (b *book) fed(e *entry, now time.Time) {
	b.take(e)
	e.place = sending
	e.tries++
	if b.sending++; b.sending == 1 {
		b.fedAt = now
	}
	b.alone = e.suspect()
	b.out++
}

// errInterrupted: the sender has not handed it over, or not to the end.
var errInterrupted = errors.New("interrupted")

// sent says whether the session has taken what the sender had.
func (b *book) sent(e *entry, err error, now time.Time) {
	b.sending--
	b.fedAt = now
	b.recalled = b.sending > 0 && (b.recalled || err != nil && !isFinal(err))
	switch {
	case err != nil && !e.early:
		b.landed(e)
		b.untaken(e, err, now)
		return
	case e.ended != nil && !e.early:
		e.place = flying
		b.fail(e, e.ended)
	default:
		e.place = flying
	}
	b.moved = now
	if e.early {
		e.early = false
		b.heard(e, e.answer, now)
	}
}

// untaken: the session has not taken e, or ended before.
func (b *book) untaken(e *entry, err error, now time.Time) {
	interrupted, leaves := errors.Is(err, errInterrupted), e.leaves
	e.leaves = false
	switch {
	case isFinal(err):
		b.reject(e, err)
	case e.ended != nil:
		b.fail(e, e.ended)
	case leaves && b.store(e):
	case b.once && !interrupted:
		b.refusal(e, err, now)
	default:
		e.tries--
		if !interrupted {
			b.link.failed(err, now, b.random())
		}
		b.place(e, now)
	}
}

// isFinal reports whether publishing the same again cannot help. It is better kept where it
// comes from, where people see it, than in the spool.
func isFinal(err error) bool {
	_, no := errors.AsType[*barred](err)
	return no || slices.ContainsFunc([]error{broker.ErrInvalid, broker.ErrUnroutable, broker.ErrTopology, broker.ErrStale, broker.ErrForbidden},
		func(is error) bool { return errors.Is(err, is) })
}

// landed: e is not with the session any more.
func (b *book) landed(e *entry) {
	e.place = aside
	b.alone = false
	if b.out--; b.out == 0 {
		b.settling = false
	}
}

// heard is the broker's answer, or that none can come.
func (b *book) heard(e *entry, err error, now time.Time) {
	if e.place == sending { // the sender has not said yet that the session has it
		e.early, e.answer = true, err
		return
	}
	b.landed(e)
	b.moved = now
	unknown := err != nil && !isFinal(err) && !errors.Is(err, broker.ErrRefused)
	if unknown {
		b.unknown(e, err, now)
	} else {
		b.link.well(now)
	}
	switch {
	case e.stored == held && err == nil:
		b.decide(e, false)
	case e.stored == held && e.released:
		b.decide(e, true)
	case e.answered:
		b.forget(e)
	case err == nil:
		b.answer(e, nil)
	case errors.Is(err, broker.ErrUnroutable) && e.delayed != "" && !e.strayed && !b.final:
		e.strayed = true // and the ladder is declared once more
		b.wait(e)
	case isFinal(err):
		b.reject(e, err)
	case e.stored == storing: // that decides
		e.last = err
	case unknown && !b.once:
		b.again(e, now)
	default:
		b.refusal(e, err, now)
	}
}

// unknown: what is with the broker beside e may share its fate, so that it is waited for.
func (b *book) unknown(e *entry, err error, now time.Time) {
	e.maybe, e.last = true, err
	e.lost++
	if b.link.up && !b.once && !b.settling && !now.Before(b.link.resume) { // else it was told by another one
		b.link.failed(err, now, b.random())
	}
	b.settling = b.out > 0
}

// again publishes e again, in its place. One that was lost alone lets others pass, for
// longer each time.
func (b *book) again(e *entry, now time.Time) {
	if e.lost > maxLost && !b.diverts(now) && !b.final {
		begin := now
		if b.link.resume.After(now) {
			begin = b.link.resume
		}
		b.waitUntil(e, begin.Add(b.backoff.Delay(e.lost-maxLost, b.random())))
		return
	}
	b.place(e, now)
}

// refusal: another try may help, if there is one.
func (b *book) refusal(e *entry, err error, now time.Time) {
	e.refused++
	e.last = err
	switch {
	case e.refused >= refusedTwice && b.store(e):
	case b.once:
		b.answer(e, err)
	case b.final:
		b.place(e, now)
	default:
		b.waitUntil(e, now.Add(b.backoff.Delay(e.refused, b.random())))
	}
}

// ended: the session is dead.
func (b *book) ended(err error, now time.Time) {
	if !b.link.up {
		return
	}
	b.link.ended(err, now)
	b.settling = b.out > 0
	if !b.once {
		return
	}
	for _, e := range b.live.inOrder() { // no other session comes for what waits
		if e.place == waiting || e.place == later {
			b.take(e)
			b.place(e, now)
		}
	}
}

// tick does what is due.
func (b *book) tick(now time.Time) {
	b.ripen(now)
	if !now.Before(b.poll) {
		b.poll = now.Add(pollEvery)
		b.look(now)
	}
}

// look is about what takes long.
func (b *book) look(now time.Time) {
	if b.failBlocked && !b.link.blocked.IsZero() {
		for _, e := range b.live.inOrder() {
			if e.place != flying && e.stored != storing {
				b.cancel(e, b.blockedError())
			}
		}
	}
	if b.diverts(now) {
		b.divert()
	}
}

// watches reports whether look has to be called again and again.
func (b *book) watches() bool { return (b.spool || b.failBlocked) && b.open > 0 }

// wake is when tick has something to do, if nothing happens before.
func (b *book) wake(now time.Time) time.Time {
	next := now.Add(time.Hour)
	if len(b.later) > 0 {
		next = earlier(next, b.later[0].due)
	}
	if len(b.waiting) > 0 && now.Before(b.link.resume) {
		next = earlier(next, b.link.resume)
	}
	if b.watches() {
		next = earlier(next, b.poll)
	}
	if b.patience > 0 && b.open > 0 && b.link.up {
		next = earlier(next, b.moved.Add(b.patience))
	}
	return next
}

func earlier(x, y time.Time) time.Time {
	if y.Before(x) {
		return y
	}
	return x
}

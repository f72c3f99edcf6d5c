package sendqueue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/ladder"
	"github.com/magne-actors/magne-actors/internal/restart"
)

// Options configures an Outbox. The zero value works.
type Options struct {
	// Window is how many calls of Put may be unanswered at once. 0: any number.
	Window int
	// Once gives each publication one try, on the session that there is: a refusal and a
	// lost session are answers. Otherwise it is published until it has another answer.
	Once bool
	// Backoff is the wait before another try.
	Backoff restart.Backoff
	// FailBlocked has what is not sent yet answered with ErrBlocked at once while the
	// broker blocks publishers, with a spool, too.
	FailBlocked bool
	// Spool, when not nil, gets what the broker does not take: while there is no session,
	// or that takes nothing, for longer than SpoolAfter; what was refused twice; and what
	// is unanswered when the time for Close is over. The owner closes it after the last
	// session.
	Spool      broker.Spool
	SpoolAfter time.Duration
	// Patience is how long a session may take and answer nothing while something is
	// unanswered. Then it is given up; errors wrap ErrStalled. 0: for ever.
	Patience time.Duration
	// ErrBlocked and ErrClosed are what errors wrap that say so.
	ErrBlocked, ErrClosed error
	// Logger gets lost sessions. Default: none.
	Logger *slog.Logger
}

var (
	// ErrBlocked and ErrClosed are the defaults of Options.
	ErrBlocked = errors.New("the broker blocks publishers")
	ErrClosed  = errors.New("outbox closed")
	// ErrStalled: see Options.Patience.
	ErrStalled = errors.New("the broker answers nothing")
	// ErrSpool is in each error of the spool.
	ErrSpool = errors.New("the spool failed")
)

// Outbox hands messages to a broker, over one session after the other. All methods are
// safe for concurrent use.
type Outbox struct {
	o    Options
	box  *mailbox
	book *book // of the owner
	line *line // of the owner; nil: no session
	way  ladder.Declarer

	slots     chan struct{} // capacity: the window; nil without one
	closing   chan struct{} // closed by Close
	closeOnce sync.Once
	ended     chan struct{} // closed when the owner has ended

	session atomic.Pointer[broker.Session] // nil: none
	counts  counts
}

// counts are written by the owner alone.
type counts struct{ refused, republished, inFlight, open, late atomic.Int64 }

// Stats are the figures of an Outbox. The counters count from New.
type Stats struct {
	Refused     int64 // answers of the broker that were basic.nack
	Republished int64 // tries after a refusal or a lost session
	InFlight    int   // publications with the broker, unanswered
	Open        int   // taken, unanswered; those in flight are among them
}

// New returns an Outbox, which has a goroutine until it is closed.
func New(o Options) *Outbox {
	o.ErrBlocked, o.ErrClosed = cmp.Or(o.ErrBlocked, ErrBlocked), cmp.Or(o.ErrClosed, ErrClosed)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	out := &Outbox{o: o, closing: make(chan struct{}), ended: make(chan struct{})}
	out.box = newMailbox(out.perform)
	out.book = newBook(settings{
		backoff: o.Backoff, once: o.Once, failBlocked: o.FailBlocked, spool: o.Spool != nil, spoolAfter: o.SpoolAfter, patience: o.Patience, burst: maxBurst, random: rand.Float64,
		errBlocked: o.ErrBlocked, errClosed: o.ErrClosed,
	}, time.Now())
	if o.Window > 0 {
		out.slots = make(chan struct{}, o.Window)
	}
	// Goroutines: the owner, which ends at Close, and answers whoever waits however it ends.
	go out.run()
	return out
}

// Stats does not block.
func (o *Outbox) Stats() Stats {
	c := &o.counts
	return Stats{Refused: c.refused.Load(), Republished: c.republished.Load(), InFlight: int(c.inFlight.Load()), Open: int(c.open.Load())}
}

// Blocked returns since when, and in its own words why, the broker takes no publications,
// or the zero time when it does. It does not block.
func (o *Outbox) Blocked() (reason string, since time.Time) {
	if s := o.session.Load(); s != nil {
		return (*s).Blocked()
	}
	return "", time.Time{}
}

// Apart says why there is no session: the errors of what waits for one tell it.
func (o *Outbox) Apart(why error) { o.box.post(func() { o.book.link.apart(why) }) }

// Close takes nothing new and returns when all that was taken is answered. When ctx ends
// first, the rest goes into the spool, if there is one, and is answered otherwise: with
// ErrClosed, and [broker.ErrUnknown] where it may have arrived. late is how many were
// answered so.
func (o *Outbox) Close(ctx context.Context) (late int) {
	o.closeOnce.Do(func() { close(o.closing) })
	o.box.post(func() { o.book.close() })
	stop := context.AfterFunc(ctx, func() {
		o.box.post(func() { o.book.expire(time.Now()) })
	})
	defer stop()
	<-o.ended
	return int(o.counts.late.Load())
}

// Done is closed when the Outbox was closed and all is answered, or when it has failed.
func (o *Outbox) Done() <-chan struct{} { return o.ended }

// run is the owner's life: it owns all publications, and says which session they take.
func (o *Outbox) run() {
	defer o.end()
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	var list []func()
	for {
		list = o.box.take(list)
		for _, f := range list {
			f()
		}
		clear(list)
		now := time.Now()
		if o.book.watches() && !now.Before(o.book.poll) {
			o.ask()
		}
		if o.book.stalled(now) {
			o.book.stall(now)
			o.leaveSession()()
		}
		o.book.tick(now)
		o.perform()
		if o.book.closed() {
			return
		}
		o.feed(now)
		timer.Reset(time.Until(o.book.wake(now)))
		o.await(timer.C)
	}
}

// feed hands the sender what is to be published next.
func (o *Outbox) feed(now time.Time) {
	if o.line == nil {
		return
	}
	for e := o.book.offer(now); e != nil; e = o.book.offer(now) {
		if e.lost+e.refused > 0 {
			o.counts.republished.Add(1)
		}
		o.book.fed(e, now)
		o.line.feed(e)
	}
	o.counts.inFlight.Store(int64(o.book.out))
}

// await blocks until something happens.
func (o *Outbox) await(due <-chan time.Time) {
	var dead <-chan struct{}
	if o.line != nil {
		dead = o.line.session.Done()
	}
	select {
	case <-o.box.wake:
	case <-dead:
		o.lose(o.line.session.Err())
	case <-due:
	}
}

// ask hears whether the broker blocks us. What comes before a publication may take its
// time.
func (o *Outbox) ask() {
	if o.line == nil {
		return
	}
	o.book.link.block(o.line.session.Blocked())
	if o.line.prepare.Load() {
		o.book.fedAt = time.Now()
	}
}

// connected has publications take a new session.
func (o *Outbox) connected(l *line) {
	if o.line != nil {
		o.lose(o.line.session.Err())
	}
	if o.book.final || o.book.closed() {
		l.giveUp()
		return
	}
	o.line = l
	o.session.Store(&l.session)
	o.book.link.connected(time.Now())
}

// lose ends a session that is dead.
func (o *Outbox) lose(err error) {
	o.book.ended(err, time.Now())
	o.o.Logger.Warn("lost the session for publishing", "fault", broker.FaultOf(err), "err", err, "unanswered", o.book.out)
	o.leaveSession()()
}

// leaveSession is the end of the session for us, and giveUp tells it.
func (o *Outbox) leaveSession() (giveUp func()) {
	l := o.line
	if l == nil {
		return func() {}
	}
	o.line = nil
	o.session.Store(nil)
	return l.giveUp
}

// seeDeath takes note of the end of the session before what follows from it.
func (o *Outbox) seeDeath() {
	if o.line != nil {
		select {
		case <-o.line.session.Done():
			o.lose(o.line.session.Err())
		default:
		}
	}
}

func (o *Outbox) sent(e *entry, err error) {
	if err != nil {
		o.seeDeath()
		if o.line != nil && !isFinal(err) {
			o.line.cut() // as the sender has done
		}
	}
	o.book.sent(e, err, time.Now())
}

func (o *Outbox) heard(e *entry, err error) {
	switch {
	case err == nil:
	case errors.Is(err, broker.ErrRefused):
		o.counts.refused.Add(1)
	case errors.Is(err, broker.ErrUnroutable):
		if e.delayed != "" {
			o.way.Invalidate(e.delayed)
		}
	default:
		o.seeDeath()
	}
	o.book.heard(e, err, time.Now())
}

// perform does what the book has decided.
func (o *Outbox) perform() {
	o.counts.inFlight.Store(int64(o.book.out))
	for _, d := range o.book.orders {
		switch d.kind {
		case orderAnswer:
			if d.err != nil && o.book.final {
				o.counts.late.Add(1)
			}
			o.answer(d.e, d.err)
		case orderPut:
			o.o.Spool.Put(d.e.pub, func(release func(bool), err error) {
				o.box.post(func() {
					if d.e.release = release; err != nil {
						err = fmt.Errorf("%w: %w", ErrSpool, err)
					}
					o.book.kept(d.e, err, time.Now())
				})
			})
		case orderRelease:
			d.e.release(d.keep)
		case orderCut:
			if o.line != nil {
				o.line.cut()
			}
		}
	}
	clear(o.book.orders)
	o.book.orders = o.book.orders[:0]
}

// end is the end of the owner, by Close or by a panic, which is answered as Close.
func (o *Outbox) end() {
	failure := recover()
	o.closeOnce.Do(func() { close(o.closing) })
	defer o.leaveSession()() // after ended, for its owner to know why
	if o.book.closed() {
		o.box.leave()
	} else {
		o.o.Logger.Error("the outbox has failed", "panic", failure)
		o.box.fail()
		for e := range o.book.live {
			if !e.answered {
				o.answer(e, errors.Join(broker.ErrUnknown, fmt.Errorf("%w: it has failed, see its log", o.o.ErrClosed)))
			}
		}
	}
	close(o.ended)
}

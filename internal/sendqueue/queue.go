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
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/restart"
)

// Options configures a Queue. The zero value is valid.
type Options struct {
	// Window is the maximum number of batches without a result. 0 means no limit.
	Window int
	// Once gives each publication a single attempt on the current session, so that a refusal or a
	// lost session is its result. By default, a publication is retried until it succeeds, fails
	// permanently or its context ends.
	Once bool
	// Backoff is the wait before a retry.
	Backoff restart.Backoff
	// FailBlocked makes unsent publications fail immediately with ErrBlocked while the broker blocks
	// publishers, even if there is a spool.
	FailBlocked bool
	// Spool, if not nil, stores publications when the broker has been unreachable or has accepted
	// nothing for longer than SpoolAfter, when they were refused twice, and when they are still
	// pending as the context of Close ends. The caller closes the Spool after the last session.
	Spool      broker.Spool
	SpoolAfter time.Duration
	// StallTimeout is how long a session may neither accept nor confirm anything while publications
	// are pending. After that, the session is abandoned and errors wrap ErrStalled. 0 means no limit.
	StallTimeout time.Duration
	// ErrBlocked and ErrClosed replace this package's errors of the same names, so that a caller can
	// expose its own.
	ErrBlocked, ErrClosed error
	// Logger receives reports of lost sessions. Default: no logging.
	Logger *slog.Logger
}

var (
	// ErrBlocked and ErrClosed are the defaults for the fields of the same names in Options.
	ErrBlocked = errors.New("the broker blocks publishers")
	ErrClosed  = errors.New("the send queue is closed")
	// ErrStalled means that the session exceeded Options.StallTimeout.
	ErrStalled = errors.New("the broker is not responding")
	// ErrSpool is wrapped by every error that comes from the spool.
	ErrSpool = errors.New("the spool failed")
)

// Queue publishes messages to a broker, over a series of sessions. All methods are safe for
// concurrent use.
type Queue struct {
	opts    Options
	box     *mailbox
	tracker *tracker // used only by the event loop
	sender  *sender  // used only by the event loop; nil if there is no session
	delays  delayqueue.Declarer

	slots     chan struct{} // semaphore with one slot per pending batch; nil without a Window
	closing   chan struct{} // closed by Close
	closeOnce sync.Once
	ended     chan struct{} // closed when the event loop has exited

	session atomic.Pointer[broker.Session] // the current session, or nil
	counts  counts
}

// counts holds the statistics. Only the event loop writes them.
type counts struct{ refused, republished, inFlight, open, late atomic.Int64 }

// Stats are the statistics of a Queue. Counters start at zero when it is created.
type Stats struct {
	Refused     int64 // basic.nack replies from the broker
	Republished int64 // retries after a refusal or a lost session
	InFlight    int   // publications sent to the broker and not yet confirmed
	Open        int   // publications without a result yet, including those in flight
}

// New returns a Queue and starts its event loop, which runs until the Queue is closed.
func New(o Options) *Queue {
	o.ErrBlocked = cmp.Or(o.ErrBlocked, ErrBlocked)
	o.ErrClosed = cmp.Or(o.ErrClosed, ErrClosed)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	q := &Queue{opts: o, closing: make(chan struct{}), ended: make(chan struct{})}
	q.box = newMailbox(q.perform)
	q.tracker = newTracker(settings{
		backoff: o.Backoff, once: o.Once, failBlocked: o.FailBlocked, spool: o.Spool != nil, spoolAfter: o.SpoolAfter, stallTimeout: o.StallTimeout, burst: maxBurst, random: rand.Float64,
		errBlocked: o.ErrBlocked, errClosed: o.ErrClosed,
	}, time.Now())
	// Declaring the delay queues takes hundreds of requests, which can outlast StallTimeout on a busy or distant broker.
	q.delays.OnStep = func() { q.box.post(func() { q.tracker.lastProgress = time.Now() }) }
	if o.Window > 0 {
		q.slots = make(chan struct{}, o.Window)
	}
	// Goroutines: the event loop. It exits at Close, and gives every pending batch a result even if
	// it panics.
	go q.run()
	return q
}

// Stats returns the current statistics without blocking.
func (q *Queue) Stats() Stats {
	c := &q.counts
	return Stats{Refused: c.refused.Load(), Republished: c.republished.Load(), InFlight: int(c.inFlight.Load()), Open: int(c.open.Load())}
}

// Blocked reports why and since when the broker has blocked publishers. since is zero if they are not
// blocked. Blocked itself never blocks.
func (q *Queue) Blocked() (reason string, since time.Time) {
	if s := q.session.Load(); s != nil {
		return (*s).Blocked()
	}
	return "", time.Time{}
}

// DialFailed records why there is no session. The errors of publications that time out while waiting
// for one include this reason.
func (q *Queue) DialFailed(why error) { q.box.post(func() { q.tracker.session.dialFailed(why) }) }

// Close stops accepting publications and waits until all pending ones have a result. If ctx ends
// first, the rest is spooled if there is a spool. Otherwise it fails with ErrClosed, and also with
// [broker.ErrUnknown] if it may have arrived. late is the number of publications that failed this
// way.
func (q *Queue) Close(ctx context.Context) (late int) {
	q.closeOnce.Do(func() { close(q.closing) })
	q.box.post(func() { q.tracker.close() })
	stop := context.AfterFunc(ctx, func() {
		q.box.post(func() { q.tracker.expire(time.Now()) })
	})
	defer stop()
	<-q.ended
	return int(q.counts.late.Load())
}

// Done is closed when the Queue has been closed and all publications have a result, or when its event
// loop has panicked.
func (q *Queue) Done() <-chan struct{} { return q.ended }

// run is the event loop. It owns all publications and the current session.
func (q *Queue) run() {
	defer q.end()
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	var list []func()
	for {
		list = q.box.take(list)
		for _, f := range list {
			f()
		}
		clear(list)
		now := time.Now()
		if q.tracker.needsPolling() && !now.Before(q.tracker.poll) {
			q.pollBlocked()
		}
		if q.tracker.stalled(now) {
			q.tracker.stall(now)
			q.detachSession()()
		}
		q.tracker.tick(now)
		q.perform()
		if q.tracker.closed() {
			return
		}
		q.feed(now)
		timer.Reset(time.Until(q.tracker.nextTick(now)))
		q.await(timer.C)
	}
}

// feed passes the sender all publications that may be sent now.
func (q *Queue) feed(now time.Time) {
	if q.sender == nil {
		return
	}
	for e := q.tracker.nextToSend(now); e != nil; e = q.tracker.nextToSend(now) {
		if e.lost+e.refused > 0 {
			q.counts.republished.Add(1)
		}
		q.tracker.markSending(e, now)
		q.sender.feed(e)
	}
	q.counts.inFlight.Store(int64(q.tracker.outstanding))
}

// await blocks until a function is posted, the session ends, or the timer fires.
func (q *Queue) await(due <-chan time.Time) {
	var dead <-chan struct{}
	if q.sender != nil {
		dead = q.sender.session.Done()
	}
	select {
	case <-q.box.wake:
	case <-dead:
		q.onSessionLost(q.sender.session.Err())
	case <-due:
	}
}

// pollBlocked updates the tracker with whether the broker blocks publishers. Time that the sender
// spends in Batch.Before or declaring delay queues does not count as being stuck.
func (q *Queue) pollBlocked() {
	if q.sender == nil {
		return
	}
	q.tracker.session.block(q.sender.session.Blocked())
	if q.sender.preparing.Load() {
		q.tracker.sendingSince = time.Now()
	}
}

// connected switches to a new session.
func (q *Queue) connected(s *sender) {
	if q.sender != nil {
		q.onSessionLost(q.sender.session.Err())
	}
	if q.tracker.final || q.tracker.closed() {
		s.stop()
		return
	}
	q.sender = s
	q.session.Store(&s.session)
	q.tracker.session.connected(time.Now())
}

// onSessionLost informs the tracker that the session has ended, and stops its sender.
func (q *Queue) onSessionLost(err error) {
	q.tracker.onSessionEnded(err, time.Now())
	q.opts.Logger.Warn("lost the session for publishing", "fault", broker.FaultOf(err), "err", err, "unanswered", q.tracker.outstanding)
	q.detachSession()()
}

// detachSession stops using the current session. The returned function stops its sender and closes
// the channel that Use returned.
func (q *Queue) detachSession() (stop func()) {
	s := q.sender
	if s == nil {
		return func() {}
	}
	q.sender = nil
	q.session.Store(nil)
	return s.stop
}

// checkSession handles the end of the session, if it has ended. It is called before handling a
// publish error, so that the tracker sees the cause before its effects.
func (q *Queue) checkSession() {
	if q.sender != nil {
		select {
		case <-q.sender.session.Done():
			q.onSessionLost(q.sender.session.Err())
		default:
		}
	}
}

func (q *Queue) onSent(e *entry, err error) {
	if err != nil {
		q.checkSession()
		if q.sender != nil && !isFinal(err) {
			q.sender.interrupt() // the sender has already cancelled this context, so replace it
		}
	}
	q.tracker.onSent(e, err, time.Now())
}

func (q *Queue) onConfirm(e *entry, err error) {
	switch {
	case err == nil:
	case errors.Is(err, broker.ErrRefused):
		q.counts.refused.Add(1)
	case errors.Is(err, broker.ErrUnroutable):
		if e.delayed != "" {
			q.delays.Invalidate(e.delayed)
		}
	default:
		q.checkSession()
	}
	q.tracker.onConfirm(e, err, time.Now())
}

// perform carries out the effects that the tracker has produced.
func (q *Queue) perform() {
	q.counts.inFlight.Store(int64(q.tracker.outstanding))
	for _, d := range q.tracker.effects {
		switch d.kind {
		case effectFinish:
			if d.err != nil && q.tracker.final {
				q.counts.late.Add(1)
			}
			q.finish(d.e, d.err)
		case effectSpool:
			q.opts.Spool.Put(d.e.pub, func(release func(bool), err error) {
				q.box.post(func() {
					d.e.release = release
					if err != nil {
						err = fmt.Errorf("%w: %w", ErrSpool, err)
					}
					q.tracker.onSpooled(d.e, err, time.Now())
				})
			})
		case effectRelease:
			d.e.release(d.keep)
		case effectInterrupt:
			if q.sender != nil {
				q.sender.interrupt()
			}
		}
	}
	clear(q.tracker.effects)
	q.tracker.effects = q.tracker.effects[:0]
}

// end runs when the event loop exits. After a panic, it fails all pending publications with
// ErrClosed.
func (q *Queue) end() {
	failure := recover()
	q.closeOnce.Do(func() { close(q.closing) })
	defer q.detachSession()() // after ended is closed, so that the caller of Use can tell why the session was released
	if q.tracker.closed() {
		q.box.drain()
	} else {
		q.opts.Logger.Error("the send queue has crashed", "panic", failure)
		q.box.fail()
		for e := range q.tracker.live {
			if !e.finished {
				q.finish(e, errors.Join(broker.ErrUnknown, fmt.Errorf("%w: it has crashed, see the log", q.opts.ErrClosed)))
			}
		}
	}
	close(q.ended)
}

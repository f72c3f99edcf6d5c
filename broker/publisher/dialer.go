package publisher

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/restart"
	"github.com/magne-actors/magne-actors/internal/sendqueue"
	"github.com/magne-actors/magne-actors/internal/spool"
)

// dialer keeps the send queue connected to the broker. It connects on first use, and reconnects
// whenever the session is lost.
type dialer struct {
	broker broker.Dialer
	queues []broker.Queue // declared on each new session
	out    *sendqueue.Queue
	spool  *spool.Spool // nil if no spool is configured
	log    *slog.Logger
	tries  restart.Series // reconnect backoff; used only by run

	once       sync.Once
	ctx        context.Context //nolint:containedctx // cancels dialling when the Publisher is closed
	stop       context.CancelFunc
	closing    chan context.Context // capacity 1; receives the context that limits closing the last session
	ended      chan struct{}        // closed when run has returned
	*readiness                      // ready while there is a session
	connects   atomic.Int64
	replies    *replies
	user       atomic.Value // a string: the broker user of the latest session
}

func newDialer(o Options, out *sendqueue.Queue, s *spool.Spool, backoff restart.Backoff) *dialer {
	d := &dialer{
		broker: o.Dialer, queues: o.Declare, out: out, spool: s, log: o.Logger, tries: restart.Series{Backoff: backoff},
		closing: make(chan context.Context, 1), ended: make(chan struct{}), readiness: newReadiness(), replies: newReplies(o.Logger),
	}
	d.ctx, d.stop = context.WithCancel(context.Background())
	return d
}

// begin starts the connection loop, unless it is already running.
func (d *dialer) begin() {
	// Goroutines: run exits at Close, which waits for it.
	d.once.Do(func() { go d.run() })
}

func (d *dialer) run() {
	defer close(d.ended)
	for d.ctx.Err() == nil {
		var session broker.Session
		err := d.guarded(func() (err error) {
			if session, err = d.broker.Dial(d.ctx); err == nil {
				d.declare(session)
			}
			return err
		})
		if err == nil {
			d.serve(session)
		} else {
			d.out.DialFailed(err)
			d.finishAttempt(err)
		}
		wait := d.tries.Next(time.Now(), rand.Float64())
		if err != nil && d.ctx.Err() == nil {
			d.log.Warn("cannot connect for publishing", "fault", broker.FaultOf(err), "err", err, "again_in", wait)
		}
		select {
		case <-time.After(wait):
		case <-d.ctx.Done():
		}
	}
}

// declareTimeout limits the declaration of one queue. It is generous because a cluster may be
// electing a leader.
const declareTimeout = 30 * time.Second

func (d *dialer) declare(s broker.Session) {
	for _, q := range d.queues {
		ctx, cancel := context.WithTimeout(d.ctx, declareTimeout)
		if err := s.Declare(ctx, q); err != nil && d.ctx.Err() == nil {
			d.log.Error("cannot declare a queue to publish to", "queue", q.Name, "err", err)
		}
		cancel()
	}
}

// serve lets the send queue use a session until the session ends or the Publisher is closed. In the
// second case, the session gets the rest of Close's time to receive confirms for abandoned
// publications.
func (d *dialer) serve(session broker.Session) {
	if s, ok := session.(broker.Identified); ok {
		d.user.Store(s.User())
	}
	d.connects.Add(1)
	d.tries.Up(time.Now())
	d.ready.Store(true)
	over := d.out.Use(session)
	d.finishAttempt(nil)
	alive, cancel := context.WithCancel(context.Background())
	if d.spool != nil {
		// Goroutines: flushes the spool, and exits when the session ends.
		go sendqueue.Guard(func() { d.spool.Flush(alive, session) }, func(err error) {
			d.log.Error("flushing the spool has failed, and resumes only after a reconnect", "err", err)
		})
	}
	answered := make(chan struct{})
	// Goroutines: receives replies until the session ends; serve waits for it.
	go func() {
		defer close(answered)
		sendqueue.Guard(func() { d.replies.serve(alive, session) }, func(err error) {
			d.log.Error("receiving replies to calls has failed, and resumes only after a reconnect", "err", err)
		})
	}()
	<-over
	cancel()
	d.ready.Store(false)
	ctx := alive
	select {
	case <-d.out.Done():
		ctx = <-d.closing
	default: // the session was lost, so close it without waiting
	}
	_ = d.guarded(func() error { return session.Close(ctx) }) // unconfirmed publications already count as unknown
	<-answered
}

// guarded calls f, which runs code from the user's Dialer or Session, and turns a panic or Goexit
// into an error.
func (d *dialer) guarded(f func() error) (err error) {
	over := make(chan struct{})
	// Goroutines: runs f; guarded waits for it.
	go func() {
		defer close(over)
		sendqueue.Guard(func() { err = f() }, func(failure error) { err = failure })
	}()
	<-over
	return err
}

// await blocks until there is a session, ctx ends, or connecting fails permanently.
func (d *dialer) await(ctx context.Context) error {
	d.begin() //nolint:contextcheck // a session outlasts the call that needs it first
	err := d.readiness.await(ctx, d.out.Done())
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("connect: %w", err)
	}
	return err
}

// close stops reconnecting and closes the current session. ctx limits how long that session may wait
// for confirms.
func (d *dialer) close(ctx context.Context) {
	d.closing <- ctx
	d.stop()
	d.once.Do(func() { close(d.ended) })
	<-d.ended
}

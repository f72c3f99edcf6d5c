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

// dialer has an Outbox connected, from the first need on: it dials again when a session
// is lost.
type dialer struct {
	broker broker.Dialer
	queues []broker.Queue // to declare
	out    *sendqueue.Outbox
	spool  *spool.Spool // nil: none
	log    *slog.Logger
	tries  restart.Series // of run

	once     sync.Once
	ctx      context.Context //nolint:containedctx // of the dials
	stop     context.CancelFunc
	closing  chan context.Context // capacity 1; how long the last session may take to end
	ended    chan struct{}        // closed when run has ended
	*goal                         // reached while there is a session
	connects atomic.Int64
	replies  *replies
}

func newDialer(o Options, out *sendqueue.Outbox, s *spool.Spool, backoff restart.Backoff) *dialer {
	d := &dialer{
		broker: o.Dialer, queues: o.Declare, out: out, spool: s, log: o.Logger, tries: restart.Series{Backoff: backoff},
		closing: make(chan context.Context, 1), ended: make(chan struct{}), goal: newGoal(), replies: newReplies(o.Logger),
	}
	d.ctx, d.stop = context.WithCancel(context.Background())
	return d
}

// begin dials, if nobody has needed a session before.
func (d *dialer) begin() {
	// Goroutines: run ends at Close, which waits for it.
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
			d.out.Apart(err)
			d.tell(err)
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

// declareTimeout bounds the declaration of one queue: a cluster that elects a leader may
// take long.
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

// serve returns when the session has ended. The last one has the time of Close for the
// rest of its confirms: of publications that were given up.
func (d *dialer) serve(session broker.Session) {
	d.connects.Add(1)
	d.tries.Up(time.Now())
	d.reached.Store(true)
	over := d.out.Use(session)
	d.tell(nil)
	alive, cancel := context.WithCancel(context.Background())
	if d.spool != nil {
		// Goroutines: ends with the session.
		go sendqueue.Guard(func() { d.spool.Flush(alive, session) }, func(err error) {
			d.log.Error("the spool is not published any more on this session", "err", err)
		})
	}
	answered := make(chan struct{})
	// Goroutines: ends with the session, which is waited for.
	go func() {
		defer close(answered)
		sendqueue.Guard(func() { d.replies.serve(alive, session) }, func(err error) {
			d.log.Error("answers to calls are not taken any more on this session", "err", err)
		})
	}()
	<-over
	cancel()
	d.reached.Store(false)
	ctx := alive
	select {
	case <-d.out.Done():
		ctx = <-d.closing
	default: // it is dead
	}
	_ = d.guarded(func() error { return session.Close(ctx) }) // what was with it is unknown now
	<-answered
}

// guarded calls f, which is somebody else's code, and survives its panic or Goexit.
func (d *dialer) guarded(f func() error) (err error) {
	over := make(chan struct{})
	// Goroutines: waited for at once.
	go func() {
		defer close(over)
		sendqueue.Guard(func() { err = f() }, func(failure error) { err = failure })
	}()
	<-over
	return err
}

// await returns when there is a session, or none is to be expected.
func (d *dialer) await(ctx context.Context) error {
	d.begin() //nolint:contextcheck // a session outlasts the call that needs it first
	err := d.goal.await(ctx, d.out.Done())
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("connect: %w", err)
	}
	return err
}

// close ends the last session, within ctx.
func (d *dialer) close(ctx context.Context) {
	d.closing <- ctx
	d.stop()
	d.once.Do(func() { close(d.ended) })
	<-d.ended
}

package sendqueue

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/guard"
	"github.com/magne-actors/magne-actors/internal/ladder"
)

// maxBurst is how much the sender may have at once: enough that it need not wait for the
// owner after each.
const maxBurst = 64

// line is the owner's side of one session.
type line struct {
	session broker.Session
	calls   chan call       // has room for a burst; closed when the session is given up
	prepare atomic.Bool     // the sender does what comes before a publication
	ctx     context.Context //nolint:containedctx // ends when the session is given up
	end     context.CancelFunc

	callCtx context.Context //nolint:containedctx // of the sender's calls until the next cut
	cutCall context.CancelFunc
}

// call is what the sender is to publish.
type call struct {
	ctx context.Context //nolint:containedctx // of all calls until the next cut
	cut context.CancelFunc
	e   *entry
}

// feed never blocks.
func (l *line) feed(e *entry) {
	if l.callCtx == nil {
		l.callCtx, l.cutCall = context.WithCancel(l.ctx)
	}
	l.calls <- call{l.callCtx, l.cutCall, e}
}

// cut has all calls come back.
func (l *line) cut() {
	if l.callCtx != nil {
		l.cutCall()
		l.callCtx = nil
	}
}

// giveUp ends what uses the session.
func (l *line) giveUp() {
	close(l.calls)
	l.end()
}

// Use publishes over session from now on, until that is dead or the Outbox is closed.
// Then over is closed, and the owner of the session closes it, which has its last answers
// come. A panic or Goexit in it counts as its death. Use does not block.
//
// What is in the spool is not published: that is for its owner to begin.
func (o *Outbox) Use(session broker.Session) (over <-chan struct{}) {
	l := &line{session: session, calls: make(chan call, maxBurst)}
	l.ctx, l.end = context.WithCancel(context.Background())
	// Goroutines: the sender ends with its session. A panic or Goexit is the end of that.
	go o.send(l)
	if !o.box.post(func() { o.connected(l) }) {
		l.giveUp()
	}
	return l.ctx.Done()
}

// send publishes one after the other, and may block: it is what the owner must not do.
// When one is not taken, those behind it come back, too, and keep their order.
func (o *Outbox) send(l *line) {
	var now *entry
	Guard(func() {
		for c := range l.calls {
			now = c.e
			err := o.publish(c.ctx, l, c.e)
			if err != nil && c.ctx.Err() != nil {
				err = fmt.Errorf("%w: %w", errInterrupted, err)
			} else if err != nil && !isFinal(err) {
				c.cut()
			}
			now = nil
			o.box.post(func() { o.sent(c.e, err) })
		}
	}, func(err error) {
		o.box.post(func() {
			if now != nil {
				o.book.sent(now, err, time.Now())
			}
			if o.line == l {
				o.lose(err)
			}
		})
		for c := range l.calls {
			o.box.post(func() { o.sent(c.e, errInterrupted) })
		}
	})
}

// publish hands a publication to the session, after what comes before.
func (o *Outbox) publish(ctx context.Context, l *line, e *entry) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if e.delayed != "" || e.batch.Before != nil {
		l.prepare.Store(true)
		err := o.before(ctx, l.session, e)
		l.prepare.Store(false)
		if err != nil {
			return err
		}
	}
	return l.session.Publish(ctx, e.pub, e.heard)
}

// before has one that waits on the broker by the way for it, and for as long as is left.
func (o *Outbox) before(ctx context.Context, session broker.Session, e *entry) error {
	if e.batch.Before != nil {
		if err := e.batch.Before(ctx, session); err != nil {
			return &barred{err}
		}
	}
	if e.delayed == "" {
		return nil
	}
	if err := o.way.Declare(ctx, session, e.delayed); err != nil {
		return noQueue(err)
	}
	reroute(e.pub, e.delayed, time.Now())
	return nil
}

// barred is an error of Batch.Before.
type barred struct{ error }

func (b *barred) Unwrap() error { return b.error }

// reroute has a delayed publication wait for what is left of its time: it may have
// waited here for the broker.
func reroute(p *broker.Publication, queue string, now time.Time) {
	text, _ := p.Headers[ladder.HeaderETA].(string)
	if due, err := time.Parse(ladder.ETAFormat, text); err == nil {
		p.Exchange, p.RoutingKey = ladder.Route(due.Sub(now), queue)
	}
}

// noQueue is what it means that the way to a queue cannot be declared.
func noQueue(err error) error {
	if errors.Is(err, broker.ErrTopology) {
		return fmt.Errorf("%w: %w", broker.ErrUnroutable, err)
	}
	return err
}

var errGoexit = errors.New("runtime.Goexit ended it")

// Guard calls work, and failed with an error if that panics or calls runtime.Goexit:
// dialers and sessions are somebody else's code.
func Guard(work func(), failed func(error)) {
	guard.Call(work, func(value any) {
		if value == nil {
			failed(errGoexit)
			return
		}
		failed(fmt.Errorf("panic: %v", value))
	})
}

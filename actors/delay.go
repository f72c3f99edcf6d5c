package actors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/ladder"
)

// This file is where the wait before the next run of a task is spent: in the router,
// with the delivery unsettled, or in the broker's ladder of delay queues.

const (
	// applyTimeout bounds the declaration of the ladder, which takes RabbitMQ 2 s.
	applyTimeout = 30 * time.Second
	// pauseTime is how long nothing is delayed on a broker that could not.
	pauseTime = time.Minute
)

// ladderPause is for a ladder that did not work.
type ladderPause struct {
	until time.Time // when it is tried again
	why   error
}

// delays is what is known of the ladder at the broker; all pools share it.
type delays struct {
	declared atomic.Bool // by this process
}

// poolDelays is what is known of a pool's way through the ladder.
type poolDelays struct {
	exits  atomic.Bool                 // the ladder leads into the queue, by our binding
	warned atomic.Bool                 // that it may not lead there
	pause  atomic.Pointer[ladderPause] // nil: the ladder works as far as we know
	routes bool                        // the ladder can lead to a queue of that name
}

// usable reports whether the ladder may be tried.
func (d *poolDelays) usable(now time.Time) bool {
	pause := d.pause.Load()
	return d.routes && (pause == nil || !now.Before(pause.until))
}

// place is where a wait is spent.
type place uint8

const (
	nowhere   place = iota + 1 // there is none
	inProcess                  // in the router
	onBroker                   // on the ladder
)

// situation is what decides about the place of a wait.
type situation struct {
	wait, hold time.Duration
	delay      Delay
	held, room int  // runs that wait in the router, and how many may
	usable     bool // the ladder
	draining   bool
}

// place decides. It is pure.
func (s situation) place() place {
	broker := s.delay == DelayDurable || s.delay == DelayAuto && s.usable
	switch {
	case s.wait <= 0, s.draining && (s.wait <= s.hold || !broker):
		return nowhere // it ends now: the attempt has been made and must be counted
	case !broker, s.wait <= s.hold && s.held < s.room:
		return inProcess
	default:
		return onBroker
	}
}

// needsBroker reports whether some wait must be spent on the broker.
func (r *Retry) needsBroker() bool {
	insists := r.Delay == DelayDurable
	for _, t := range r.Tasks {
		insists = insists || t.Delay == DelayDurable
	}
	return insists
}

// inMemory bounds a wait in this process.
func (r *Retry) inMemory(wait time.Duration) time.Duration {
	if r.Backoff.Max > 0 {
		wait = min(wait, max(r.Hold, r.Backoff.Max))
	}
	return wait
}

// onLadder routes a message through the delay queues, so that it arrives in the queue after wait.
// It removes the publisher's expiration, which would end the wait early.
func onLadder(c *broker.Publication, wait time.Duration, queue string, now time.Time) {
	c.Exchange, c.RoutingKey = ladder.Route(wait, queue)
	c.Expiration = ""
	c.Headers[ladder.HeaderETA] = now.Add(wait).UTC().Format(ladder.ETAFormat)
	c.Headers[ladder.HeaderQueue] = queue
}

// offLadder has it arrive at once.
func offLadder(c *broker.Publication, queue, expiration string) {
	c.Exchange, c.RoutingKey, c.Expiration = "", queue, expiration
	delete(c.Headers, ladder.HeaderETA)
	delete(c.Headers, ladder.HeaderQueue)
}

// ladderError says that the broker does not have the ladder and does not let us make it.
type ladderError struct{ err error }

func (e *ladderError) Error() string { return e.err.Error() }
func (e *ladderError) Unwrap() error { return e.err }

// nextQueue is the queue that a message goes to for its next run.
func nextQueue(p *pool) string { return cmp.Or(p.Forward, p.Queue.Name) }

// prepare makes what a delay takes, once: it blocks for 2 s the first time. A pool that
// does not create its queue creates nothing here either.
func (p *pool) prepare(ctx context.Context, s broker.Session) error {
	if p.Queue.Declare != broker.DeclareCreate || p.ladder.declared.Load() && p.delays.exits.Load() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	if !p.ladder.declared.Load() {
		if err := s.Apply(ctx, ladder.Topology()); err != nil {
			return asLadderError(s, err)
		}
		p.ladder.declared.Store(true)
		p.log.Info("declared the queues for delays", "exchange", ladder.DelayExchange(0))
	}
	if err := s.Apply(ctx, ladder.Exit(nextQueue(p))); err != nil {
		return asLadderError(s, err)
	}
	p.delays.exits.Store(true)
	return nil
}

// asLadderError tells a refusal from the end of the session.
func asLadderError(s broker.Session, err error) error {
	if isDone(s.Done()) {
		return err
	}
	return &ladderError{fmt.Errorf("declare the queues for delays: %w", err)}
}

// bindExit binds a queue to the end of the ladder: the queue may be new, or made by somebody
// who knows nothing of delays. It is no error that there is no ladder yet: it is declared
// when the first copy needs it.
func (b *brokerActor) bindExit(p *pool) {
	if !p.delays.routes || p.Retry.Delay == DelayMemory && !p.Retry.needsBroker() {
		return
	}
	session := b.session
	if session == nil {
		return // it was lost before the answer to the subscription was heard
	}
	p.delays.exits.Store(false)
	b.own(func() {
		ctx, cancel := context.WithTimeout(b.ctx, applyTimeout)
		defer cancel()
		err := session.Apply(ctx, ladder.Exit(nextQueue(p)))
		p.delays.exits.Store(err == nil)
		if errors.Is(err, broker.ErrForbidden) && p.delays.warned.CompareAndSwap(false, true) {
			p.warnUnbound(err)
		}
	})
}

// warnUnbound: AMQP lists no bindings. Who may not bind cannot tell whether somebody
// else has, and the broker takes a delayed copy in either case.
func (p *pool) warnUnbound(err error) {
	p.log.Warn("cannot tell whether retries that wait on the broker come back to the queue: without a binding from the exchange they end in the other one",
		"queue", p.Queue.Name, "exchange", ladder.DeliverExchange, "other", ladder.UndeliveredQueue, "err", err, "longer_than", p.Retry.Hold,
		"do", fmt.Sprintf("`magne-actors topology apply` binds it, and `magne-actors topology plan --management URL` shows whether it is bound; "+
			"a user who may write %s and read %s binds it here", p.Queue.Name, ladder.DeliverExchange))
}

// cannotDelay reports whether a publication to the ladder failed because of the ladder.
func cannotDelay(err error) bool {
	_, refused := errors.AsType[*ladderError](err)
	return refused || errors.Is(err, broker.ErrTopology) || errors.Is(err, broker.ErrUnroutable) || errors.Is(err, broker.ErrForbidden)
}

// remedy is what to do about a ladder that did not work.
func remedy(err error) string {
	const apply = "`magne-actors topology apply`"
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Sprintf("the broker was too slow: it is tried again in %v; %s makes the queues before they are needed", pauseTime, apply)
	}
	return "run " + apply + " as a user who may configure what begins with magne.v1"
}

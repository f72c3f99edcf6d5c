package actors

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/align"
	"github.com/magne-actors/magne-actors/internal/restart"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// connection holds the broker actor's session, and reconnects when it is lost.
type connection struct {
	dialer    broker.Dialer
	reconnect restart.Backoff
	log       *slog.Logger
	system    *supervisor.System
	stop      *shutdownState
	status    *brokerStatus
	denied    func(error) // called if the broker refuses the login before any connection has succeeded
	offline   func(error) // called when there is no session
	notify    func(supervisor.Event)
	spool     broker.Spool // nil: none

	self      *actor.PID
	ctx       context.Context // ends when the actor stops; used by the actor's goroutines
	cancel    context.CancelFunc
	epoch     int // number of the current session; messages about older sessions are ignored
	session   broker.Session
	cause     string // why there is no session
	tlsFailed bool   // the cause is a certificate or the TLS settings
	closing   bool   // closeSession is being carried out
	blocked   bool   // the broker blocks publishers
	dials     restart.Series
}

func (c *connection) tell(message any) { c.system.Send(c.self, message) }

// own runs f on a goroutine that belongs to the actor: a panic in f crashes the actor.
func (c *connection) own(f func()) {
	goSafe(f, func(err error) { c.tell(&crashed{err}) })
}

// sendAfterBackoff sends the message to the actor after the next backoff delay of s, and returns that delay.
func (c *connection) sendAfterBackoff(s *restart.Series, message any) time.Duration {
	wait := s.Next(time.Now(), rand.Float64())
	time.AfterFunc(wait, func() { c.tell(message) })
	return wait
}

// report emits an event about the connection.
func (c *connection) report(e supervisor.Event) {
	if c.notify != nil {
		e.Time = time.Now()
		e.ID = "broker"
		e.Kind = treenode.Broker
		c.notify(e)
	}
}

// reportLost emits an event for the specific fault, if there is one, and then EventConnectionLost.
func (c *connection) reportLost(err error, wait time.Duration) {
	e := supervisor.Event{Type: supervisor.EventType(broker.FaultOf(err)), Delay: wait}
	if err != nil {
		e.Error = err.Error()
	}
	if e.Type != EventConnectionLost && err != nil {
		c.report(e)
	}
	e.Type = EventConnectionLost
	c.report(e)
}

func (c *connection) onDial(m *dial) {
	if m.epoch != c.epoch || c.session != nil || c.stop.draining.Load() {
		return
	}
	c.epoch++
	epoch := c.epoch
	ctx := c.ctx
	c.status.set(sessionState{word: LiveConnecting, err: c.cause, tlsFailed: c.tlsFailed})
	c.own(func() {
		session, err := c.dialer.Dial(ctx)
		if err == nil {
			openPublisher(ctx, session)
		}
		c.tell(&connected{epoch, session, err})
	})
}

// openPublisher opens the session's connection for publishing, if it has one. Monitoring connects only
// afterwards, and so cannot take the last connection that the broker allows.
func openPublisher(ctx context.Context, session broker.Session) {
	s, ok := session.(interface{ OpenPublisher(context.Context) error })
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, cancelTimeout)
	defer cancel()
	_ = s.OpenPublisher(ctx) // the first publication tries again, and reports the error
}

// onConnected reports whether there is a session now.
func (c *connection) onConnected(m *connected) bool {
	if m.epoch != c.epoch || c.ctx.Err() != nil {
		if m.session != nil {
			c.close(m.session)
		}
		return false
	}
	if m.err != nil {
		c.onDialFailed(m.err)
		return false
	}
	c.session = m.session
	c.status.reached.Store(true)
	c.dials.Up(time.Now())
	c.cause = ""
	c.tlsFailed = false
	c.blocked = false
	address := addressOf(m.session)
	c.status.session.Store(&m.session)
	c.status.set(sessionState{word: treenode.Connected, address: address})
	c.report(supervisor.Event{Type: EventConnected})
	c.log.Info("connected to the broker", "address", address)
	return true
}

// addressOf returns the address of the session's broker, or "" if it is unknown.
func addressOf(s broker.Session) string {
	if a, ok := s.(broker.Addressed); ok {
		return a.Address()
	}
	return ""
}

// watchSession notifies the actor when the session ends, and when the broker starts or stops blocking
// publishers.
func (c *connection) watchSession(ctx context.Context, s broker.Session, epoch int, over <-chan struct{}) {
	was := time.Time{}
	for {
		select {
		case <-over:
			c.tell(&sessionLost{epoch, s.Err()})
			return
		case <-ctx.Done():
			return
		case <-align.Next(blockedEvery):
		}
		reason, since := s.Blocked()
		if since.IsZero() != was.IsZero() {
			c.tell(&sessionBlocked{epoch, !since.IsZero(), reason})
		}
		was = since
	}
}

func (c *connection) onSessionBlocked(m *sessionBlocked) {
	if m.epoch != c.epoch || c.session == nil || m.blocked == c.blocked {
		return
	}
	c.blocked = m.blocked
	if m.blocked {
		c.report(supervisor.Event{Type: EventBlocked, Error: m.reason})
		c.log.Warn("the broker blocks publishers: retries and dead letters wait, and jobs run on", "reason", m.reason)
		return
	}
	c.report(supervisor.Event{Type: EventUnblocked})
	c.log.Info("the broker no longer blocks publishers")
}

func (c *connection) onDialFailed(err error) {
	if errors.Is(err, broker.ErrDenied) && !c.status.reached.Load() {
		c.denied(err)
	}
	wait := c.redial(err)
	c.log.Warn("cannot reach the broker, trying again", "err", err, "fault", string(broker.FaultOf(err)), "retry_in", wait)
}

func (c *connection) onSessionLost(m *sessionLost) {
	if m.epoch != c.epoch || c.session == nil {
		return
	}
	c.close(c.session)
	c.session = nil
	c.status.session.Store(nil)
	c.status.reconnects.Add(1)
	wait := c.redial(m.err)
	c.log.Warn("connection to the broker lost", "err", m.err, "fault", string(broker.FaultOf(m.err)), "retry_in", wait)
}

// redial schedules the next connection attempt, and returns the delay. err is why there is no
// session.
func (c *connection) redial(err error) time.Duration {
	wait := c.sendAfterBackoff(&c.dials, &dial{c.epoch})
	c.cause = ""
	if err != nil {
		c.cause = err.Error()
	}
	c.tlsFailed = tlsFailed(err)
	next := time.Now().Add(wait)
	c.status.set(sessionState{word: LiveConnecting, err: c.cause, tlsFailed: c.tlsFailed, next: next})
	c.offline(err)
	c.reportLost(err, wait)
	return wait
}

// tlsFailed reports whether a connection has failed because of a certificate or the TLS settings.
func tlsFailed(err error) bool {
	var e interface{ TLSFailed() bool }
	return errors.As(err, &e) && e.TLSFailed()
}

func (c *connection) onCloseSession(m *closeSession) {
	if c.closing {
		return // a repeated request; the first one is still in progress
	}
	c.closing = true
	session := c.session
	c.session = nil
	c.status.session.Store(nil)
	c.epoch++ // ignore all further messages about the old session
	c.own(func() {
		defer func() {
			select {
			case m.done <- struct{}{}:
			default: // done has been signalled already
			}
		}()
		ctx, cancel := context.WithTimeout(context.Background(), m.within)
		defer cancel()
		if c.spool != nil {
			c.drainSpool(ctx, session)
		}
		if session == nil {
			return
		}
		if err := session.Close(ctx); err != nil {
			c.log.Warn("closing the session with the broker", "err", err)
		}
	})
}

func (c *connection) close(s broker.Session) {
	c.own(func() { closeSoon(s.Close) })
}

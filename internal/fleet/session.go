package fleet

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

const (
	// firstStateLimit is how long a new instance waits to hear which queues are paused.
	firstStateLimit = 2 * time.Second
	goodbyeLimit    = 500 * time.Millisecond
)

// session is a Member on one connection. Whatever goes wrong ends it, and a leadership with it.
type session struct {
	*Member
	link    *link
	out     *sender
	queue   broker.Consumer // of LeaderQueue
	leader  *leader         // nil until that delivers
	beside  sync.WaitGroup
	obeying chan struct{} // a token for each command that is carried out

	heard, reported, knocked, ticked time.Time
	leaving                          bool

	sent     *report // the base of the next short report, or nil
	sentFull int64   // the Seq of the last full report
}

// attend connects, and returns why that has ended.
func (m *Member) attend(ctx context.Context) error {
	l, err := dial(ctx, m.opts.Dialer)
	if err != nil {
		return err
	}
	s := &session{Member: m, link: l, out: newSender(), obeying: make(chan struct{}, maxObeying)}
	defer s.beside.Wait()
	defer l.close(ctx)
	if err := s.subscribe(ctx); err != nil {
		return err
	}
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	// Goroutines: the sender, which only calls the session; it ends with life and is waited for.
	s.beside.Go(func() { s.out.run(life, l.Session) })
	s.heard, s.ticked = time.Now(), time.Now()
	s.knock(s.report())
	return s.serve(life, ctx.Done())
}

func (s *session) subscribe(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, confirmLimit)
	defer cancel()
	// A worker that may not declare these finds them made by `topology apply`.
	declaring := s.link.Apply(ctx, Topology())
	if declaring != nil && !errors.Is(declaring, broker.ErrForbidden) {
		return declaring
	}
	if err = s.link.listen(ctx, keyAll, s.id); err == nil {
		s.queue, err = s.link.Consume(ctx, broker.Source{Queue: broker.Queue{Name: LeaderQueue, Declare: broker.DeclarePassive}, Credit: credit})
	}
	if declaring != nil && errors.Is(err, broker.ErrTopology) {
		return fmt.Errorf("%w: %s or %s is missing, and this user may not declare it: run `magne-actors topology apply` as one who may", broker.ErrTopology, Exchange, LeaderQueue)
	}
	return err
}

// serve is the one loop of a member.
func (s *session) serve(life context.Context, stop <-chan struct{}) error {
	// A long timer would not notice that the clock is set.
	toFullSecond := func() time.Duration { return time.Second - time.Duration(s.wall().Nanosecond()) }
	tick, first := time.NewTimer(toFullSecond()), time.After(firstStateLimit)
	var leave <-chan time.Time
	for s.out.err == nil && (!s.leaving || s.out.pending > 0) {
		select {
		case d, ok := <-s.link.inbox.Deliveries():
			if !ok {
				return s.link.ended(s.link.inbox)
			}
			s.heed(d, func() error { return s.onInbox(life, d) })
			_ = s.link.inbox.Settle(d.Tag, broker.Ack) // or the deliveries end
		case d, ok := <-s.queue.Deliveries():
			if !ok {
				return s.link.ended(s.queue)
			}
			s.onLeaderQueue(d)
		case then := <-s.out.answers:
			then()
		case <-s.changed:
			s.tellLeader()
		case <-tick.C:
			s.onTick()
			tick.Reset(toFullSecond())
		case <-first:
			s.keep()
		case <-stop:
			stop, leave = nil, time.After(goodbyeLimit)
			s.goodbye()
		case <-leave:
			return nil
		}
		if s.leads() {
			s.leader.write()
		}
	}
	return s.out.err
}

func (s *session) leads() bool { return s.leader != nil && s.leader.state != nil }

// heed has a message read, unless it has strayed here.
func (s *session) heed(d *broker.Delivery, read func() error) {
	if strayed(d) {
		s.refuse(refusedRoute, d, errors.New("it was not published to the exchange "+Exchange))
	} else if err := read(); err != nil {
		s.refuse(refusedFormat, d, err)
	}
}

// onInbox passes over the kinds of a newer release.
func (s *session) onInbox(life context.Context, d *broker.Delivery) error {
	switch {
	case d.Type == kindQuestion:
		return s.onQuestion(d)
	case d.Type == kindHearsay:
		return s.onHearsay(d)
	case d.Type == kindState:
		return s.onCopy(d.Body)
	case d.Type == kindUpdate:
		return s.onUpdate(d.Body)
	case d.Type == kindResend:
		return s.onResend(d.Body)
	case d.Type == kindReport && s.leader != nil:
		return s.leader.onReport(d)
	case d.Type == kindCommand:
		return s.onCommand(life, d)
	}
	return nil
}

// onLeaderQueue begins to lead: AMQP has no other sign that a consumer is the active one.
func (s *session) onLeaderQueue(d *broker.Delivery) {
	if s.leader == nil {
		if s.leaving {
			return // it goes to the next one
		}
		s.leader = claim(s)
	}
	held := false
	s.heed(d, func() (err error) {
		switch d.Type {
		case kindReport:
			err = s.leader.onReport(d)
		case kindState:
			err = s.leader.onStored(d)
			held = err == nil
		case kindUpdate:
			err = s.leader.onStoredUpdate(d)
			held = err == nil
		}
		return err
	})
	if !held {
		_ = s.queue.Settle(d.Tag, broker.Ack) // or the deliveries end
	}
}

func (s *session) onTick() {
	if s.stoodStill() {
		return
	}
	now := time.Now()
	s.ticked = now
	if reason, since := s.link.Blocked(); !since.IsZero() {
		// Nobody can say anything, so nobody's silence counts.
		s.heard = now
		s.note(func() { s.problem = "the broker blocks publishers: " + reason })
		s.holder.Blocked()
		if s.leader != nil {
			s.leader.roll.excuse(now)
		}
		return
	}
	s.askAround()
	s.raiseWarnings()
	if elapsed(s.reported, beat) {
		s.tellLeader()
	}
	if s.leader != nil {
		s.leader.onTick()
	}
}

// elapsed is for those who look each second, and must not lose one by being a little early.
func elapsed(since time.Time, d time.Duration) bool { return time.Since(since) > d-time.Second/2 }

package fleet

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

const (
	credit     = 256  // of both consumers
	maxPending = 4096 // publications without an answer
	maxInbox   = 1000 // messages that wait in an inbox; the broker drops the oldest
)

func newID() string {
	var id [8]byte
	_, _ = rand.Read(id[:]) // it never fails
	return hex.EncodeToString(id[:])
}

func isID(text string) bool {
	id, err := hex.DecodeString(text)
	return err == nil && len(id) == 8
}

// link is one connection to the fleet, of a member or a client.
type link struct {
	broker.Session
	inbox broker.Consumer
}

// dial makes one connection for everything: see the package's comment.
func dial(ctx context.Context, d broker.Dialer) (*link, error) {
	if s, ok := d.(broker.SingleDialer); ok {
		d = s.Single("fleet", beat, confirmLimit)
	}
	s, err := d.Dial(ctx)
	return &link{Session: s}, err
}

// listen has what is sent with the keys come to the inbox.
func (l *link) listen(ctx context.Context, keys ...string) (err error) {
	q := broker.Queue{
		Name: InboxPrefix + newID(), Exclusive: true, AutoDelete: true,
		Args: map[string]any{"x-queue-type": "classic", "x-max-length": int32(maxInbox)},
	}
	if l.inbox, err = l.Consume(ctx, broker.Source{Queue: q, Credit: credit}); err != nil {
		return err
	}
	var t broker.Topology
	for _, key := range keys {
		t.Bindings = append(t.Bindings, broker.Binding{Exchange: Exchange, Key: key, Queue: q.Name})
	}
	return l.Apply(ctx, t)
}

// user is who the broker takes us for, or "".
func (l *link) user() string {
	if s, ok := l.Session.(broker.Identified); ok {
		return s.User()
	}
	return ""
}

func (l *link) blocked() bool {
	_, since := l.Blocked()
	return !since.IsZero()
}

// close is short, as a cold stop waits for it.
func (l *link) close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 500*time.Millisecond)
	defer cancel()
	_ = l.Close(ctx) // an ack that is lost leaves an old message, which the next leader drops
}

// ended is why a consumer's deliveries have ended.
func (l *link) ended(c broker.Consumer) error {
	select {
	case <-c.Done():
	case <-time.After(time.Second):
	}
	if err := l.Err(); err != nil {
		return err
	}
	if err := c.Err(); err != nil {
		return err
	}
	return errors.New("the broker has ended a consumer")
}

// sender publishes in order for a goroutine that must not wait. That goroutine calls send, and
// the functions that it gets from answers.
type sender struct {
	queue   chan sending // to run; never closed
	answers chan func()  // from run and from the session; has room for all that is pending
	pending int
	err     error // why the connection is of no more use
}

type sending struct {
	p    *broker.Publication
	then func(error)
}

func newSender() *sender {
	return &sender{queue: make(chan sending, maxPending), answers: make(chan func(), maxPending)}
}

// send has then called with the broker's answer.
func (s *sender) send(p *broker.Publication, then func(error)) {
	if s.pending == maxPending {
		s.err = fmt.Errorf("the broker has not confirmed %d messages", maxPending)
		return
	}
	s.pending++
	s.queue <- sending{p, then}
}

// post sends a message of the fleet. A member that is gone is no failure; all else is mended
// by connecting and declaring again.
func (s *sender) post(p *broker.Publication) {
	s.send(p, func(err error) {
		gone := isID(p.RoutingKey) && errors.Is(err, broker.ErrUnroutable) && !errors.Is(err, broker.ErrTopology)
		if err != nil && !gone && (p.RoutingKey == keyLeader || !missedSome(err)) {
			s.err = fmt.Errorf("send a message of the kind %s: %w", p.Type, err)
		}
	})
}

// missedSome reports whether a message may have reached all inboxes but those that are gone:
// RabbitMQ refuses one when it loses one of its queues meanwhile.
func missedSome(err error) bool {
	return errors.Is(err, broker.ErrRefused) && !errors.Is(err, broker.ErrDenied)
}

// run blocks until ctx ends.
func (s *sender) run(ctx context.Context, to broker.Session) {
	for {
		select {
		case next := <-s.queue:
			done := func(err error) {
				s.answers <- func() {
					s.pending--
					next.then(err)
				}
			}
			if err := to.Publish(ctx, next.p, done); err != nil {
				done(err)
			}
		case <-ctx.Done():
			return
		}
	}
}

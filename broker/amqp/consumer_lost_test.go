package amqp

import (
	"cmp"
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// noticeShutdownFirst returns the error of a consumer whose channel reports the broker's shutdown, or own if that is not
// nil, before the session does.
func noticeShutdownFirst(t *testing.T, own *amqp091.Error) error {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	b, err := embedded.Open(embedded.Options{})
	check(err)
	t.Cleanup(func() { b.Close() })
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)
	go b.Serve(context.WithoutCancel(t.Context()), listener)

	d, conn, err := Dialer{URL: "amqp://guest:guest@" + listener.Addr().String() + "/"}.withDefaults().open(t.Context(), "consume", true)
	check(err)
	early, late := conn.closed, make(chan *amqp091.Error, 1)
	conn.closed = late // the session learns of the shutdown only when the test tells it
	s := newSession(d, conn)
	defer s.Close(t.Context())
	defer close(late)
	c, err := s.consume(broker.Source{Queue: broker.Queue{Name: testenv.Name(t)}, Credit: 1})
	check(err)

	check(b.Close())
	reply := <-early
	c.onChannelClosed(c.channels[0], cmp.Or(own, reply)) // its watcher does the same, but the test cannot wait for that
	late <- reply

	<-c.Done()
	return c.Err()
}

func TestAShutdownIsALostConnection(t *testing.T) {
	what, reply := declaring(aQueue, "q"), &amqp091.Error{Code: amqp091.ConnectionForced, Server: true}
	for _, err := range []error{noticeShutdownFirst(t, nil), classify(what, reply), notCreated(what, reply)} {
		if broker.FaultOf(err) != broker.FaultLost || broker.ErrorCode(err) != amqp091.ConnectionForced {
			t.Errorf("got %v, want a lost connection with the broker's reply", err)
		}
	}
}

func TestAShutdownDoesNotHideAnEarlierAckTimeout(t *testing.T) {
	own := &amqp091.Error{Code: 406, Reason: precondition + "delivery acknowledgement on channel 1 timed out", Server: true, Recover: true}
	if err := noticeShutdownFirst(t, own); broker.FaultOf(err) != broker.FaultAckTimeout {
		t.Errorf("got %v, want the ack timeout", err)
	}
}

func TestAShutdownEndsTheSessionBeforeAPendingCallReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, result := &session{done: make(chan struct{})}, make(chan error, 1)
		go func() { result <- s.explain(&broker.ReplyError{Code: amqp091.ConnectionForced}) }()
		synctest.Wait()
		s.dead, s.err = true, net.ErrClosed
		close(s.done)
		if err := <-result; !errors.Is(err, s.err) {
			t.Errorf("got %v, want the session's error", err)
		}
	})
}

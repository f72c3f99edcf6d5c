package amqp

import (
	"context"
	"errors"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// Close must return although another goroutine is stuck closing the channels.
func TestCloseEndsWithItsContext(t *testing.T) {
	s := &session{d: Dialer{ChannelSpan: 1}, connection: &connection{Connection: new(amqp091.Connection)}, consumers: map[*consumer]struct{}{}}
	c := newConsumer(s, broker.Source{Queue: broker.Queue{Name: "work"}, Credit: 1})
	close(c.started)
	c.cancelled = make(chan struct{})
	close(c.cancelled) // the broker has agreed
	s.wg.Go(func() { c.settler.run(c.done) })
	c.teardown.Lock()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	closed := make(chan error, 1)
	go func() { closed <- c.Close(ctx) }()
	select {
	case err := <-closed:
		if !errors.Is(err, context.DeadlineExceeded) || !c.isDead() {
			t.Errorf("got %v, dead: %v", err, c.isDead())
		}
	case <-time.After(testenv.Timeout):
		t.Error("it outlasts its context")
	}
	c.teardown.Unlock()
	s.wg.Wait()
}

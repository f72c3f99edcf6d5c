package amqp

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// An invalid ack makes the broker close one of a consumer's three channels. The whole consumer must end,
// report the cause and return its deliveries. The session must stay open.
func TestChannelClosed(t *testing.T) {
	s, err := Dialer{URL: testenv.RabbitMQ(t), ChannelSpan: 10}.Dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close(context.Background())
	src := broker.Source{Queue: broker.Queue{Name: testenv.Name(t)}, Credit: 30}
	for range 3 {
		sub, err := s.Consume(t.Context(), src)
		if err != nil {
			t.Fatal(err)
		}
		c, ok := sub.(*consumer)
		if !ok || len(c.channels) != 3 {
			t.Fatalf("got %T with %d channels, want 3", sub, len(c.channels))
		}
		if err := c.channels[1].ch.Ack(4711, false); err != nil {
			t.Fatal(err)
		}
		select {
		case <-c.Done():
		case <-time.After(testenv.Timeout):
			t.Fatal("the consumer lives on")
		}
		if err := c.Err(); err == nil || !strings.Contains(err.Error(), "unknown delivery tag 4711") {
			t.Errorf("Err: got %v, want the broker's words", err)
		}
		for range c.Deliveries() {
			t.Error("a delivery from nowhere")
		}
	}
	select {
	case <-s.Done():
		t.Errorf("the session died: %v", s.Err())
	default:
	}
}

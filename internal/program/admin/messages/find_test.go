package messages

import (
	"net"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/test/instance"
)

// serveBroker starts an embedded broker and returns its URL.
func serveBroker(t *testing.T) string {
	t.Helper()
	b, err := embedded.Open(embedded.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go b.Serve(t.Context(), l)
	return "amqp://guest:guest@" + l.Addr().String() + "/"
}

// Reading only the head of a queue could move it behind the rest.
func TestFindDeadSkipsAQueueAboveTheLimit(t *testing.T) {
	url := serveBroker(t)
	queues := instance.Dial(t, url)
	queues.Declare("dead", nil)
	for _, id := range []string{"a", "b", "a"} {
		queues.Publish("dead", amqp091.Publishing{MessageId: id})
	}
	for limit, want := range map[int]int{2: 0, 3: 2} {
		queues.Holds("dead", 3)
		got := 0
		coverage, err := Service{Dialer: amqp.Dialer{URL: url}}.findDead(t.Context(), "dead", "a", limit, func(*broker.Delivery, *dlq.Letter) { got++ })
		if err != nil || got != want || coverage.Partial != (want == 0) {
			t.Errorf("limit %d: got %d matches, %+v, %v, want %d", limit, got, coverage, err, want)
		}
	}
}

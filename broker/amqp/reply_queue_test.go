package amqp_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// ackGrace is the shortest time that Close waits after an ack to a queue that may be a quorum queue.
const ackGrace = 200 * time.Millisecond

func expiring(name, kind string) broker.Queue {
	return broker.Queue{Name: name, Durable: true, Args: map[string]any{"x-queue-type": kind, "x-expires": int32(600_000)}}
}

// ackAndClose receives n messages in a new session, acks them, and closes the session. It returns their
// bodies, and the time from the first ack until the session was closed.
func ackAndClose(t *testing.T, url string, q broker.Queue, n int) ([]string, time.Duration) {
	t.Helper()
	s := dial(t, amqp.Dialer{URL: url})
	c := consume(t, s, q, 100)
	var got []*broker.Delivery
	for range n {
		got = append(got, receive(t, c))
	}
	start := time.Now()
	for _, d := range got {
		if err := c.Settle(d.Tag, broker.Ack); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	return bodies(got), time.Since(start)
}

func declared(t *testing.T, url string, q broker.Queue) broker.Queue {
	t.Helper()
	if err := dial(t, amqp.Dialer{URL: url}).Declare(t.Context(), q); err != nil {
		t.Fatal(err)
	}
	return q
}

// Each session acks 50 replies, and closes while it holds up to 50 more. A lost ack would show as a
// duplicate in the next session, and a lost reply as a gap.
func TestReplyQueueClosesAtOnceAndLosesNothing(t *testing.T) {
	const sessions, each = 20, 50
	url := testenv.RabbitMQ(t)
	q := declared(t, url, expiring(testenv.Name(t), "classic"))
	fill(t, url, q.Name, sessions*each+1)
	var got []string
	fastest := testenv.Timeout
	for range sessions {
		acked, took := ackAndClose(t, url, q, each)
		got = append(got, acked...)
		fastest = min(fastest, took)
	}
	last, _ := ackAndClose(t, url, q, 1)
	if diff := cmp.Diff(numbers(sessions*each+1), append(got, last...)); diff != "" {
		t.Errorf("replies (-want +got):\n%s", diff)
	}
	if fastest >= ackGrace {
		t.Errorf("the fastest Close took %v, want less than %v", fastest, ackGrace)
	}
}

func TestCloseWaitsForTheAcksOfAQuorumQueue(t *testing.T) {
	url := testenv.RabbitMQ(t)
	quorum := declared(t, url, expiring(testenv.Name(t), "quorum"))
	passive := expiring(quorum.Name, "classic")
	passive.Declare = broker.DeclarePassive
	for i, q := range []broker.Queue{quorum, passive} {
		publishRaw(t, url, q.Name, amqp091.Publishing{Body: []byte(strconv.Itoa(i))})
		if _, took := ackAndClose(t, url, q, 1); took < ackGrace {
			t.Errorf("%+v: Close took %v, want at least %v", q, took, ackGrace)
		}
	}
}

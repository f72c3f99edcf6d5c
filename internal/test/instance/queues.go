package instance

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// Drain removes and returns all messages waiting in a queue.
func (r *Queues) Drain(queue string) (all []amqp091.Delivery) {
	r.T.Helper()
	ch := r.Channel()
	defer func() { _ = ch.Close() }()
	for {
		d, ok, err := ch.Get(queue, true)
		if err != nil {
			r.T.Fatalf("get from %q: %v", queue, err)
		}
		if !ok {
			return all
		}
		all = append(all, d)
	}
}

// Declare declares a durable queue directly on the broker.
func (r *Queues) Declare(queue string, args amqp091.Table) {
	r.T.Helper()
	ch := r.Channel()
	defer func() { _ = ch.Close() }()
	if _, err := ch.QueueDeclare(queue, true, false, false, false, args); err != nil {
		r.T.Fatal(err)
	}
}

// OnBoth runs a test with the shared RabbitMQ and with an embedded broker.
func OnBoth(t *testing.T, test func(t *testing.T, r *Queues)) {
	t.Helper()
	onBoth(t, func(t *testing.T) string { return testenv.SharedNode(t).URL }, test)
}

// OnBothIsolated is like OnBoth, with a new virtual host on RabbitMQ. It is for tests that read the
// delay queues, because a reader hides their messages from other clients.
func OnBothIsolated(t *testing.T, test func(t *testing.T, r *Queues)) {
	t.Helper()
	onBoth(t, func(t *testing.T) string {
		_, url := testenv.SharedNode(t).VirtualHost(t)
		return url
	}, test)
}

func onBoth(t *testing.T, rabbitURL func(*testing.T) string, test func(t *testing.T, r *Queues)) {
	t.Helper()
	t.Parallel()
	t.Run("RabbitMQ", func(t *testing.T) {
		t.Parallel()
		test(t, Dial(t, rabbitURL(t)))
	})
	t.Run("embedded", func(t *testing.T) {
		t.Parallel()
		test(t, Dial(t, StartBroker(t).URL))
	})
}

// Decode parses text as JSON into a T, and fails the test on an error.
func Decode[T any](t testing.TB, text string) T {
	t.Helper()
	var v T
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return v
}

// Queues is a test's own connection to the broker, for publishing messages and inspecting queues.
type Queues struct {
	T    testing.TB
	URL  string
	conn *amqp091.Connection
	Ch   *amqp091.Channel // in confirm mode
}

// Dial connects to a broker. The connection is closed when the test ends.
func Dial(t testing.TB, url string) *Queues {
	t.Helper()
	// With the default 10 s heartbeat, a busy machine can lose the connection.
	conn, err := amqp091.DialConfig(url, amqp091.Config{Heartbeat: testenv.Timeout, Locale: "en_US"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() }) // a test may have killed its broker
	r := &Queues{T: t, URL: url, conn: conn}
	r.Ch = r.Channel()
	if err := r.Ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	return r
}

// Channel opens another channel.
func (r *Queues) Channel() *amqp091.Channel {
	r.T.Helper()
	ch, err := r.conn.Channel()
	if err != nil {
		r.T.Fatal(err)
	}
	return ch
}

// Name returns a queue name that is unique to the test, and calls RemoveAtEnd for it.
func (r *Queues) Name(suffix string) string {
	r.T.Helper()
	name := testenv.Name(r.T) + suffix
	r.RemoveAtEnd(name)
	return name
}

// RemoveAtEnd calls Remove when the test ends, but only on the broker of MAGNE_TEST_AMQP_URL. Other
// brokers are thrown away, and deleting is not safe: if a pool's queue is deleted just after it was
// declared, RabbitMQ can stop all at-least-once dead-lettering on the node, and later declarations
// fail with cluster_not_formed (github.com/rabbitmq/rabbitmq-server/issues/16652).
func (r *Queues) RemoveAtEnd(name string) {
	if r.URL == os.Getenv(testenv.URLVariable) {
		r.T.Cleanup(func() { r.Remove(name) })
	}
}

// Remove deletes a queue, its dead-letter queue and its exchange. It ignores errors, since any of
// them may be missing and the broker may be down.
func (r *Queues) Remove(name string) {
	conn, err := amqp091.Dial(r.URL)
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }()
	ch, err := conn.Channel()
	if err != nil {
		return
	}
	_, _ = ch.QueueDelete(name, false, false, false)
	_, _ = ch.QueueDelete(Dead(name), false, false, false)
	_ = ch.ExchangeDelete(name, false, false)
}

// Dead returns the name of a queue's dead-letter queue.
func Dead(queue string) string { return "magne.v1.dead." + queue }

// Ready returns how many messages wait in the queue.
func (r *Queues) Ready(queue string) int {
	r.T.Helper()
	ch := r.Channel()
	defer func() { _ = ch.Close() }()
	q, err := ch.QueueDeclarePassive(queue, false, false, false, false, nil)
	if err != nil {
		r.T.Fatalf("queue %q: %v", queue, err)
	}
	return q.Messages
}

// Holds waits until n messages wait in the queue.
func (r *Queues) Holds(queue string, n int) {
	r.T.Helper()
	testenv.Eventually(r.T, fmt.Sprintf("%d messages in %s", n, queue), func() (bool, any) {
		got := r.Ready(queue)
		return got == n, got
	})
}

// Returned waits until a queue has at least n messages ready. A quorum queue takes back the
// messages of a closed channel a moment after the close was confirmed.
func (r *Queues) Returned(queue string, n int) {
	r.T.Helper()
	testenv.Eventually(r.T, fmt.Sprintf("%d messages back in %s", n, queue), func() (bool, any) {
		got := r.Ready(queue)
		return got >= n, got
	})
}

// Publish sends a message to a queue and waits for the confirm.
func (r *Queues) Publish(queue string, p amqp091.Publishing) {
	r.T.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Timeout)
	defer cancel()
	answer, err := r.Ch.PublishWithDeferredConfirmWithContext(ctx, "", queue, true, false, p)
	if err == nil {
		var ok bool
		if ok, err = answer.WaitContext(ctx); err == nil && !ok {
			err = fmt.Errorf("the broker rejected the message")
		}
	}
	if err != nil {
		r.T.Fatalf("publish to %q: %v", queue, err)
	}
}

// Task publishes a job with one argument, in the format of the json codec.
func (r *Queues) Task(queue, name string, arg any) {
	r.T.Helper()
	r.Publish(queue, amqp091.Publishing{
		ContentType: "application/json", DeliveryMode: amqp091.Persistent,
		Body: fmt.Appendf(nil, `{"task":%q,"args":[%v]}`, name, arg),
	})
}

// Take removes and returns n messages from the queue. It fails the test if they do not arrive or if
// there are more.
func (r *Queues) Take(queue string, n int) []amqp091.Delivery {
	r.T.Helper()
	ch := r.Channel()
	defer func() { _ = ch.Close() }()
	var got []amqp091.Delivery
	testenv.Eventually(r.T, fmt.Sprintf("%d messages to take from %s", n, queue), func() (bool, any) {
		for {
			d, ok, err := ch.Get(queue, true)
			if err != nil {
				r.T.Fatalf("get from %q: %v", queue, err)
			}
			if !ok {
				return len(got) >= n, len(got)
			}
			got = append(got, d)
		}
	})
	if len(got) > n {
		r.T.Fatalf("messages in %s: got %d, want %d", queue, len(got), n)
	}
	return got
}

// WrongPassword returns url with the user guest and the given password.
func WrongPassword(t testing.TB, url, password string) string {
	t.Helper()
	_, rest, ok := strings.Cut(url, "@")
	if !ok {
		t.Fatalf("no user in the URL of the test broker")
	}
	return "amqp://guest:" + password + "@" + rest
}

// Begin marks the test as parallel, connects to the shared RabbitMQ, and returns a unique queue name.
func Begin(t *testing.T) (r *Queues, queue string) {
	t.Helper()
	t.Parallel()
	r = Dial(t, testenv.RabbitMQ(t))
	return r, r.Name("")
}

// BeginNamed is like Begin for a test that needs a specific queue name, but does not call t.Parallel.
// No two tests may use the same name.
func BeginNamed(t *testing.T, queue string) (*Queues, string) {
	t.Helper()
	r := Dial(t, testenv.RabbitMQ(t))
	r.Remove(queue)
	r.RemoveAtEnd(queue)
	return r, queue
}

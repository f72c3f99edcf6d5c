package instance

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// Drain removes what waits in a queue.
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

// Declare declares a durable queue that no pool knows.
func (r *Queues) Declare(queue string, args amqp091.Table) {
	r.T.Helper()
	ch := r.Channel()
	defer func() { _ = ch.Close() }()
	if _, err := ch.QueueDeclare(queue, true, false, false, false, args); err != nil {
		r.T.Fatal(err)
	}
}

// OnBoth runs a test with RabbitMQ and with the embedded broker.
func OnBoth(t *testing.T, test func(t *testing.T, r *Queues)) {
	t.Helper()
	t.Parallel()
	t.Run("RabbitMQ", func(t *testing.T) {
		t.Parallel()
		test(t, Dial(t, testenv.SharedNode(t).URL))
	})
	t.Run("embedded", func(t *testing.T) {
		t.Parallel()
		test(t, Dial(t, StartBroker(t).URL))
	})
}

// Decode reads JSON.
func Decode[T any](t testing.TB, text string) T {
	t.Helper()
	var v T
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return v
}

// Queues is the other end of the queues: a publisher, and who looks into them.
type Queues struct {
	T    testing.TB
	URL  string
	conn *amqp091.Connection
	Ch   *amqp091.Channel // in confirm mode
}

// Dial connects to a broker until the test ends.
func Dial(t testing.TB, url string) *Queues {
	t.Helper()
	// With the 10 s of Dial a busy machine loses it.
	conn, err := amqp091.DialConfig(url, amqp091.Config{Heartbeat: Patience, Locale: "en_US"})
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

// Name returns the name of a queue of the test's own. What instances declare for
// it is deleted when the test ends.
func (r *Queues) Name(suffix string) string {
	r.T.Helper()
	name := testenv.Name(r.T) + suffix
	r.T.Cleanup(func() { r.Remove(name) })
	return name
}

// Remove deletes a queue, its dead-letter queue and its exchange. Each may be
// missing, and the broker gone.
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

// Dead is the dead-letter queue of a queue: documented in ADR 5.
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
	Eventually(r.T, fmt.Sprintf("%d messages in %s", n, queue), func() (bool, any) {
		got := r.Ready(queue)
		return got == n, got
	})
}

// Returned waits until a queue has at least n messages ready. A quorum queue takes back the
// messages of a closed channel a moment after the close was confirmed.
func (r *Queues) Returned(queue string, n int) {
	r.T.Helper()
	Eventually(r.T, fmt.Sprintf("%d messages back in %s", n, queue), func() (bool, any) {
		got := r.Ready(queue)
		return got >= n, got
	})
}

// Publish sends a message to a queue and waits for the confirm.
func (r *Queues) Publish(queue string, p amqp091.Publishing) {
	r.T.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	defer cancel()
	answer, err := r.Ch.PublishWithDeferredConfirmWithContext(ctx, "", queue, true, false, p)
	if err == nil {
		var ok bool
		if ok, err = answer.WaitContext(ctx); err == nil && !ok {
			err = fmt.Errorf("refused")
		}
	}
	if err != nil {
		r.T.Fatalf("publish to %q: %v", queue, err)
	}
}

// Task is a message for the json codec with one argument.
func (r *Queues) Task(queue, name string, arg any) {
	r.T.Helper()
	r.Publish(queue, amqp091.Publishing{
		ContentType: "application/json", DeliveryMode: amqp091.Persistent,
		Body: fmt.Appendf(nil, `{"task":%q,"args":[%v]}`, name, arg),
	})
}

// Take removes n messages from the queue, and fails when they do not come or when
// there are more.
func (r *Queues) Take(queue string, n int) []amqp091.Delivery {
	r.T.Helper()
	ch := r.Channel()
	defer func() { _ = ch.Close() }()
	var got []amqp091.Delivery
	Eventually(r.T, fmt.Sprintf("%d messages to take from %s", n, queue), func() (bool, any) {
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

// WrongPassword is the URL with another password.
func WrongPassword(t testing.TB, url, password string) string {
	t.Helper()
	_, rest, ok := strings.Cut(url, "@")
	if !ok {
		t.Fatalf("no user in the URL of the test broker")
	}
	return "amqp://guest:" + password + "@" + rest
}

// Begin is what most tests begin with: a broker, and a queue on it.
func Begin(t *testing.T) (r *Queues, queue string) {
	t.Helper()
	t.Parallel()
	r = Dial(t, testenv.RabbitMQ(t))
	return r, r.Name("")
}

// BeginNamed is Begin with a queue whose name the test needs to be that one; no
// two tests may ask for the same.
func BeginNamed(t *testing.T, queue string) (*Queues, string) {
	t.Helper()
	r := Dial(t, testenv.RabbitMQ(t))
	r.Remove(queue)
	t.Cleanup(func() { r.Remove(queue) })
	return r, queue
}

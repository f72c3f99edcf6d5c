package amqp_test

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func peek(t *testing.T, a *amqp.Admin, queue string, n int) []*broker.Delivery {
	t.Helper()
	got, err := a.Peek(t.Context(), queue, n)
	if err != nil {
		t.Fatal(err)
	}
	return got
}

// TestPeekKeepsMessagesAndOrder reads parts of a queue that drops a message at its second return.
func TestPeekKeepsMessagesAndOrder(t *testing.T) {
	url := testenv.RabbitMQ(t)
	const n = 200
	q, a := limited(t, url, 1, n), admin(t, amqp.Dialer{URL: url})
	for round, count := range []int{n, n, 1, 1, 40, 100, 3, n, 17, 17, 17, n + 1} {
		if got, want := bodies(peek(t, a, q.Name, count)), numbers(min(count, n)); !slices.Equal(got, want) {
			t.Fatalf("round %d: got %v, want %v", round, got, want)
		}
	}
}

// TestTakeWithoutPass: messages that the caller neither acks nor passes are republished at Close,
// and so are those that the Taking has fetched but not shown.
func TestTakeWithoutPass(t *testing.T) {
	url := testenv.RabbitMQ(t)
	const n = 100
	q, a := limited(t, url, 1, n), admin(t, amqp.Dialer{URL: url})
	want := numbers(n)
	for range 4 {
		peek(t, a, q.Name, n)
		k, err := a.Take(t.Context(), q.Name)
		if err != nil {
			t.Fatal(err)
		}
		for i := range 40 {
			d, err := k.Next()
			if err == nil && i%2 == 1 {
				want = slices.DeleteFunc(want, func(body string) bool { return body == string(d.Body) })
				err = k.Ack(d.Tag)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if err := k.Close(); err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(want)
	if got := slices.Sorted(slices.Values(bodies(peek(t, a, q.Name, n)))); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// TestPeekSkipsItsCopies: from RabbitMQ 4.0 on, a copy with a high priority comes before older messages.
func TestPeekSkipsItsCopies(t *testing.T) {
	url := testenv.RabbitMQ(t)
	const n = 90
	q, s, a := limited(t, url, 1, 0), dial(t, amqp.Dialer{URL: url}), admin(t, amqp.Dialer{URL: url})
	for i := range n {
		p := &broker.Publication{RoutingKey: q.Name, Body: []byte(strconv.Itoa(i)), Properties: broker.Properties{Priority: uint8(9 * (i % 2))}}
		if err := broker.PublishAndWait(t.Context(), s, p); err != nil {
			t.Fatal(err)
		}
	}
	want := slices.Sorted(slices.Values(numbers(n)))
	for round, count := range []int{5, n, n, 5, n, n} {
		if got := slices.Sorted(slices.Values(bodies(peek(t, a, q.Name, count)))); count == n && !slices.Equal(got, want) {
			t.Fatalf("round %d: got %v, want %v", round, got, want)
		}
	}
}

// TestPeekOfAFullQueue: the queue has room for copies only while the originals are held.
func TestPeekOfAFullQueue(t *testing.T) {
	url := testenv.RabbitMQ(t)
	for _, overflow := range []string{"reject-publish", "drop-head"} {
		const n = 50
		a, name := admin(t, amqp.Dialer{URL: url}), testenv.Name(t)+overflow
		args := map[string]any{"x-queue-type": "quorum", "x-delivery-limit": 1, "x-max-length": n, "x-overflow": overflow}
		if _, err := a.Declare(t.Context(), amqp.QueueSpec{Name: name, Durable: true, Args: args}); err != nil {
			t.Fatal(err)
		}
		count := n
		if overflow == "reject-publish" {
			count++ // RabbitMQ refuses only when the limit is exceeded
		}
		fill(t, url, name, count)
		for range 5 {
			peek(t, a, name, 3)
		}
		got := slices.Sorted(slices.Values(bodies(peek(t, a, name, 2*n))))
		if want := slices.Sorted(slices.Values(numbers(count))); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", overflow, got, want)
		}
	}
}

// TestPeekKeepsADeadLetter: the copy of a message that RabbitMQ has dead-lettered keeps its route and x-death.
func TestPeekKeepsADeadLetter(t *testing.T) {
	url := testenv.RabbitMQ(t)
	q, s, a := amqp.QuorumQueue(testenv.Name(t)), dial(t, amqp.Dialer{URL: url}), admin(t, amqp.Dialer{URL: url})
	c := consume(t, s, q, 1)
	fill(t, url, q.Name, 1)
	if err := c.Settle(receive(t, c).Tag, broker.Reject); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the dead letter is there", func() bool {
		counts, _ := a.Queue(t.Context(), q.Dead.Name)
		return counts.Ready == 1
	})
	read := func() *broker.Delivery {
		d := peek(t, a, q.Dead.Name, 1)[0]
		d.Tag, d.Redelivered = 0, false
		delete(d.Headers, "x-delivery-count")
		return d
	}
	want := read()
	if want.Headers["x-death"] == nil || want.Exchange != amqp.DeadExchange {
		t.Fatalf("got %+v, want a dead letter", want)
	}
	for range 4 {
		if diff := cmp.Diff(want, read()); diff != "" {
			t.Fatalf("(-want +got):\n%s", diff)
		}
	}
}

// TestPeekWithoutWritePermission: only a queue that cannot have a delivery limit is read.
func TestPeekWithoutWritePermission(t *testing.T) {
	address, node := testenv.RabbitMQ(t), testenv.SharedNode(t)
	quorum := limited(t, address, 1, 1).Name
	classic, delay := quorum+".classic", "magne.v1.delay.test."+quorum
	for name, kind := range map[string]string{classic: "classic", delay: "quorum"} {
		if _, err := admin(t, amqp.Dialer{URL: address}).Declare(t.Context(), amqp.QueueSpec{Name: name, Durable: true, Args: map[string]any{"x-queue-type": kind}}); err != nil {
			t.Fatal(err)
		}
		fill(t, address, name, 1)
	}
	if _, err := node.Eval(t.Context(), fmt.Sprintf(`ok = rabbit_auth_backend_internal:add_user(<<%[1]q>>, <<"reader">>, <<"test">>),
		ok = rabbit_auth_backend_internal:set_permissions(<<%[1]q>>, <<"/">>, <<"^$">>, <<"^$">>, <<".*">>, <<"test">>).`, quorum)); err != nil {
		t.Fatal(err)
	}
	a := admin(t, amqp.Dialer{URL: with(t, func(u *url.URL) { u.User = url.UserPassword(quorum, "reader") })})
	for range 3 {
		if _, err := a.Peek(t.Context(), quorum, 1); !errors.Is(err, amqp.ErrCannotRepublish) || !errors.Is(err, broker.ErrForbidden) {
			t.Fatalf("got %v, want ErrCannotRepublish and ErrForbidden", err)
		}
		for _, name := range []string{classic, delay} {
			if got := peek(t, a, name, 1); len(got) != 1 {
				t.Fatalf("%s: got %d messages, want 1", name, len(got))
			}
		}
	}
	a.ReturnInPlace()
	if got := peek(t, a, quorum, 1); len(got) != 1 || got[0].Redelivered {
		t.Errorf("in place: got %+v, want one message that was never delivered", got)
	}
}

package amqp_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// After a queue's limit is removed, RabbitMQ keeps refusing publications on a channel on which it has refused
// one. The session then uses another channel. Only the refused messages are missing from the queue.
func TestLimitIsRemoved(t *testing.T) {
	n := testenv.SharedNode(t)
	s := dial(t, amqp.Dialer{URL: n.URL})
	q := amqp.QuorumQueue(testenv.Name(t))
	q.Args["x-overflow"] = "reject-publish"
	if err := s.Declare(t.Context(), q); err != nil {
		t.Fatal(err)
	}
	policy := "limit-" + strings.ReplaceAll(q.Name, "/", "-")
	if out, err := n.Ctl(t.Context(), "set_policy", "--apply-to", "queues", policy, "^"+q.Name+"$", `{"max-length": 1}`); err != nil {
		t.Fatal(err, out)
	}
	publish := func() error {
		return broker.PublishAndWait(t.Context(), s, &broker.Publication{RoutingKey: q.Name})
	}
	taken := 0
	testenv.Eventually(t, "the queue is full", func() bool {
		err := publish()
		if err == nil {
			taken++
		} else if !errors.Is(err, broker.ErrRefused) {
			t.Fatal(err)
		}
		return err != nil
	})
	if out, err := n.Ctl(t.Context(), "clear_policy", policy); err != nil {
		t.Fatal(err, out)
	}
	testenv.Eventually(t, "it takes messages again", func() bool {
		err := publish()
		if err == nil {
			taken++
		} else if !errors.Is(err, broker.ErrRefused) {
			t.Fatal(err)
		}
		return err == nil
	})
	c, err := s.Consume(t.Context(), broker.Source{Queue: q, Credit: 1000})
	if err != nil {
		t.Fatal(err)
	}
	for range taken {
		receive(t, c)
	}
}

// A message that the broker can never accept gets a different error from those that may be lost with it. At
// most one channel is closed.
func TestLimitsOfTheBroker(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n := testenv.Private(t, testenv.Options{Config: "max_message_size = 50000\nframe_max = 8192\nchannel_max = 8"})
	s := dial(t, amqp.Dialer{URL: n.URL})
	q := broker.Queue{Name: testenv.Name(t)}
	c := consume(t, s, q, 10)
	publish := func(size, headers int) error {
		return broker.PublishAndWait(t.Context(), s, &broker.Publication{
			RoutingKey: q.Name, Body: make([]byte, size), Properties: broker.Properties{Headers: map[string]any{"h": strings.Repeat("x", headers)}},
		})
	}
	for _, x := range []struct {
		size, headers int
		want          error
		text          string
	}{
		{50_000, 8000, nil, ""},
		{50_001, 0, broker.ErrTooLarge, "the body has 50001 bytes, and the broker's max_message_size is 50000"},
		{60_000, 0, broker.ErrTooLarge, "the body has 60000 bytes, and the broker's max_message_size is 50000"},
		{1, 9000, broker.ErrInvalid, "the broker's frame size limit is 8192 (frame_max)"},
		{50_000, 8000, nil, ""},
	} {
		if err := publish(x.size, x.headers); !errors.Is(err, x.want) || err != nil && !strings.Contains(err.Error(), x.text) {
			t.Errorf("%d bytes, %d of headers: got %v, want %q", x.size, x.headers, err, x.text)
		}
	}
	for range 2 {
		receive(t, c)
	}
	if _, err := s.Consume(t.Context(), broker.Source{Queue: q, Credit: 9000}); err == nil || !strings.Contains(err.Error(), "allows it 8 channels (channel_max)") {
		t.Errorf("more channels than there are: got %v", err)
	}
	if err := s.Err(); err != nil {
		t.Errorf("the session has died: %v", err)
	}
}

package amqp_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// limited declares a quorum queue with a delivery limit, and fills it with n messages.
func limited(t *testing.T, url string, limit int32, n int) broker.Queue {
	t.Helper()
	q := broker.Queue{Name: testenv.Name(t), Durable: true, Args: map[string]any{"x-queue-type": "quorum", "x-delivery-limit": limit}}
	if err := dial(t, amqp.Dialer{URL: url}).Declare(t.Context(), q); err != nil {
		t.Fatal(err)
	}
	fill(t, url, q.Name, n)
	return q
}

// holdAll consumes n messages, cancels the consumer, and checks that they are 0 to n-1.
func holdAll(t *testing.T, s broker.Session, src broker.Source, n int) (broker.Consumer, []*broker.Delivery) {
	t.Helper()
	src.Credit = 2 * n
	c, err := s.Consume(t.Context(), src)
	if err != nil {
		t.Fatal(err)
	}
	var got []*broker.Delivery
	for range n {
		got = append(got, receive(t, c))
	}
	if err := c.Cancel(t.Context()); err != nil {
		t.Fatal(err)
	}
	for d := range c.Deliveries() {
		got = append(got, d)
	}
	if have, want := slices.Sorted(slices.Values(bodies(got))), slices.Sorted(slices.Values(numbers(n))); !slices.Equal(have, want) {
		t.Fatalf("got %v, want %v", have, want)
	}
	return c, got
}

func numbers(n int) []string {
	var list []string
	for i := range n {
		list = append(list, strconv.Itoa(i))
	}
	return list
}

// TestRequeueKeepsBelowTheLimit returns messages in each way that a consumer has.
func TestRequeueKeepsBelowTheLimit(t *testing.T) {
	url := testenv.RabbitMQ(t)
	for _, way := range []string{"requeue", "close the consumer", "close the session"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			const n = 100
			q := limited(t, url, 1, n)
			for round := range 5 {
				var settled atomic.Int64
				s := dial(t, amqp.Dialer{URL: url, ChannelSpan: 80})
				c, got := holdAll(t, s, broker.Source{Queue: q, Settled: func(n int) { settled.Add(int64(n)) }, Republish: &broker.Republish{
					Failed: func(n int, err error) { t.Errorf("%d messages were not republished: %v", n, err) },
				}}, n)
				var want int64
				for _, d := range got {
					if d.Returns() != round%2 {
						t.Fatalf("round %d: got %d returns, want %d", round, d.Returns(), round%2)
					}
					if way == "requeue" {
						want++
						if err := c.Settle(d.Tag, broker.Requeue); err != nil {
							t.Fatal(err)
						}
					}
				}
				if way != "close the session" {
					if err := c.Close(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
				if err := s.Close(t.Context()); err != nil || settled.Load() != want {
					t.Fatalf("got %v and %d settlements, want no error and %d", err, settled.Load(), want)
				}
			}
		})
	}
}

// TestRequeueOfSuspectsAndFailures: a suspect is republished at its first return, and Failed
// still counts.
func TestRequeueOfSuspectsAndFailures(t *testing.T) {
	url := testenv.RabbitMQ(t)
	q, s := limited(t, url, 10, 0), dial(t, amqp.Dialer{URL: url})
	p := &broker.Publication{RoutingKey: q.Name, Properties: broker.Properties{Headers: map[string]any{broker.HeaderSuspect: true}}}
	if err := broker.PublishAndWait(t.Context(), s, p); err != nil {
		t.Fatal(err)
	}
	c, err := s.Consume(t.Context(), broker.Source{Queue: q, Credit: 1, Republish: &broker.Republish{}})
	if err != nil {
		t.Fatal(err)
	}
	var got []int
	for _, v := range []broker.Verdict{broker.Requeue, broker.Failed, broker.Failed, broker.Requeue, broker.Ack} {
		d := receive(t, c)
		got = append(got, d.Returns())
		if err := c.Settle(d.Tag, v); err != nil {
			t.Fatal(err)
		}
	}
	if want := []int{0, 0, 1, 2, 0}; !slices.Equal(got, want) {
		t.Errorf("got the returns %v, want %v", got, want)
	}
}

// TestRequeueDuringAnAlarm: when the broker blocks publishers, messages return in place, the
// caller is told, the session closes in time, and no duplicate arrives after the alarm.
// Peek refuses to read.
func TestRequeueDuringAnAlarm(t *testing.T) {
	t.Parallel()
	node := testenv.Private(t, testenv.Options{})
	const n = 10
	q := limited(t, node.URL, 10, n)
	s := dial(t, amqp.Dialer{URL: node.URL})
	c, _ := holdAll(t, s, broker.Source{Queue: q}, n)
	if err := c.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	instance.Alarm(t, node, true)
	failures := make(chan error, n)
	holdAll(t, s, broker.Source{Queue: q, Republish: &broker.Republish{Failed: func(_ int, err error) { failures <- err }}}, n)
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Timeout)
	defer cancel()
	if err := errors.Join(s.Close(ctx), ctx.Err()); err != nil {
		t.Fatal(err)
	}
	if len(failures) != 1 {
		t.Fatalf("got %d reports of failures, want 1", len(failures))
	}
	if err := <-failures; !strings.Contains(err.Error(), "blocks publishers") {
		t.Errorf("got %v, want that the broker blocks publishers", err)
	}
	if _, err := admin(t, amqp.Dialer{URL: node.URL}).Peek(ctx, q.Name, 1); !errors.Is(err, amqp.ErrCannotRepublish) {
		t.Errorf("peek during the alarm: got %v, want ErrCannotRepublish", err)
	}
	instance.Alarm(t, node, false)
	holdAll(t, dial(t, amqp.Dialer{URL: node.URL}), broker.Source{Queue: q}, n)
}

// TestRequeueWhileSubscribing ends a subscription that has got messages, but that Consume has
// not returned yet.
func TestRequeueWhileSubscribing(t *testing.T) {
	url := testenv.RabbitMQ(t)
	for _, way := range []string{"close the session", "give up"} {
		const n = 5
		q, a := limited(t, url, 1, n), admin(t, amqp.Dialer{URL: url})
		ready := func(want int) {
			testenv.Eventually(t, way+": "+strconv.Itoa(want)+" messages are ready", func() bool {
				counts, _ := a.Queue(t.Context(), q.Name)
				return counts.Ready == want
			})
		}
		for range 3 {
			subscribed, release := make(chan struct{}), make(chan struct{})
			s := dial(t, amqp.Dialer{URL: url, NetDial: func(ctx context.Context, network, address string) (net.Conn, error) {
				c, err := new(net.Dialer).DialContext(ctx, network, address)
				return newEdited(c, func(frame []byte) []byte {
					if frame[0] == 1 && bytes.HasPrefix(frame[7:], []byte{0, 60, 0, 21}) { // basic.consume-ok
						close(subscribed)
						<-release
					}
					return frame
				}), err
			}})
			ctx, giveUp := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			wg.Go(func() { _, _ = s.Consume(ctx, broker.Source{Queue: q, Credit: 2 * n, Republish: &broker.Republish{}}) })
			<-subscribed
			ready(0)
			if way == "give up" {
				giveUp()
				wg.Wait()
			} else {
				wg.Go(func() { _ = s.Close(t.Context()) })
				testenv.Eventually(t, "the session closes", func() bool {
					return errors.Is(s.Publish(ctx, &broker.Publication{RoutingKey: "nowhere"}, func(error) {}), broker.ErrClosed)
				})
			}
			close(release)
			wg.Wait()
			giveUp()
			ready(n)
			_ = s.Close(t.Context())
		}
	}
}

// TestRequeueRightAfterSubscribing cancels while the first deliveries may be on their way.
func TestRequeueRightAfterSubscribing(t *testing.T) {
	url := testenv.RabbitMQ(t)
	const n = 20
	q, s := limited(t, url, 1, n), dial(t, amqp.Dialer{URL: url})
	for range 10 {
		c, err := s.Consume(t.Context(), broker.Source{Queue: q, Credit: 2 * n, Republish: &broker.Republish{}})
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	holdAll(t, s, broker.Source{Queue: q}, n)
}

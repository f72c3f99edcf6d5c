package brokertest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// Features describes what the broker under test supports, and provides hooks for injecting faults.
// Test cases that need a missing hook are skipped.
type Features struct {
	// Queue returns the description of a test queue with the given name. Default: a transient queue
	// that RabbitMQ deletes after ten minutes without use.
	Queue func(name string) broker.Queue
	// Credit is a prefetch count that is large enough to exercise the implementation's handling of
	// large counts, such as using several channels. Default: 2500.
	Credit int
	// Durable is true if a durable queue keeps its persistent messages across a Restart.
	Durable bool
	// DeleteQueue deletes a queue while it has consumers.
	DeleteQueue func(t *testing.T, name string)
	// DropConnections closes all connections from the broker's side.
	DropConnections func(t *testing.T)
	// Restart restarts the broker and returns when it accepts connections again.
	Restart func(t *testing.T)
	// Block makes the broker stop reading from publishers until unblock is called.
	Block func(t *testing.T) (unblock func())
}

// timeout is the time limit of one test case. It starts again after a restart of the broker.
const timeout = 60 * time.Second

// Run runs the conformance tests. Each test case calls dial to get a Dialer for the broker under
// test.
func Run(t *testing.T, f Features, dial func(*testing.T) broker.Dialer) {
	if f.Queue == nil {
		f.Queue = func(name string) broker.Queue {
			return broker.Queue{Name: name, Args: map[string]any{"x-expires": int32(600_000)}}
		}
	}
	if f.Credit == 0 {
		f.Credit = 2500
	}
	for _, group := range [][]testCase{deliveryCases, settleCases, publishCases, topologyCases, applyCases, lifeCases, faultCases} {
		for _, c := range group {
			t.Run(c.name, func(t *testing.T) {
				if c.skip != nil && c.skip(f) {
					t.Skip("the broker lacks the feature")
				}
				e := &env{T: t, f: f, dialer: dial(t)}
				e.startTimeout()
				c.run(e)
			})
		}
	}
}

type testCase struct {
	name string
	run  func(*env)
	skip func(Features) bool // nil if the case always runs
}

// env is the environment of one test case. Its methods fail the test instead of returning errors.
type env struct {
	*testing.T
	f      Features
	dialer broker.Dialer
	ctx    context.Context // ends with the test case or at its timeout
}

// startTimeout gives the rest of the case the full time limit.
func (e *env) startTimeout() {
	ctx, cancel := context.WithTimeout(e.Context(), timeout)
	e.Cleanup(cancel)
	e.ctx = ctx
}

var names atomic.Int64

// queue describes a queue with a unique name.
func (e *env) queue() broker.Queue {
	return e.f.Queue(fmt.Sprintf("test.brokertest.%d.%d", time.Now().UnixNano(), names.Add(1)))
}

// dial returns a session that is closed at the end of the case.
func (e *env) dial() broker.Session {
	e.Helper()
	s, err := e.dialer.Dial(e.ctx)
	if err != nil {
		e.Fatal(err)
	}
	e.Cleanup(func() {
		// e.ctx may already have ended, so use a new context.
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		if err := s.Close(ctx); err != nil {
			e.Errorf("close the session: %v", err)
		}
	})
	return s
}

// consume starts a consumer.
func (e *env) consume(s broker.Session, src broker.Source) broker.Consumer {
	e.Helper()
	c, err := s.Consume(e.ctx, src)
	if err != nil {
		e.Fatal(err)
	}
	return c
}

// publish sends messages to a queue through the default exchange and waits for
// the confirms.
func (e *env) publish(s broker.Session, q broker.Queue, bodies ...string) {
	e.Helper()
	answers := make(chan error, len(bodies))
	for _, body := range bodies {
		p := &broker.Publication{RoutingKey: q.Name, Body: []byte(body)}
		p.Persistent = q.Durable
		if err := s.Publish(e.ctx, p, func(err error) { answers <- err }); err != nil {
			e.Fatal(err)
		}
	}
	for range bodies {
		if err := wait(e, answers, "a confirm"); err != nil {
			e.Fatal(err)
		}
	}
}

// declare creates q.
func (e *env) declare(s broker.Session, q broker.Queue) {
	e.Helper()
	e.close(e.consume(s, broker.Source{Queue: q, Credit: 1}))
}

func (e *env) close(c interface{ Close(context.Context) error }) {
	e.Helper()
	if err := c.Close(e.ctx); err != nil {
		e.Fatal(err)
	}
}

func (e *env) settle(c broker.Consumer, v broker.Verdict, ds ...*broker.Delivery) {
	e.Helper()
	for _, d := range ds {
		if err := c.Settle(d.Tag, v); err != nil {
			e.Fatalf("settle %q: %v", d.Body, err)
		}
	}
}

// receive reads n deliveries.
func (e *env) receive(c broker.Consumer, n int) []*broker.Delivery {
	e.Helper()
	got := make([]*broker.Delivery, 0, n)
	for len(got) < n {
		d, ok := next(e, c.Deliveries(), fmt.Sprintf("delivery %d of %d", len(got)+1, n))
		if !ok {
			e.Fatalf("deliveries ended after %d of %d: %v", len(got), n, c.Err())
		}
		got = append(got, d)
	}
	return got
}

// wantOnly checks that q holds exactly the given messages, in any order, and empties it. It publishes
// a sentinel message last, and expects to receive only the given messages and the sentinel. The
// sentinel need not arrive last, because some messages may still be in the process of being requeued.
func (e *env) wantOnly(s broker.Session, q broker.Queue, bodies ...string) []*broker.Delivery {
	e.Helper()
	const sentinel = "the sentinel of wantOnly"
	e.publish(s, q, sentinel)
	c := e.consume(s, broker.Source{Queue: q, Credit: 1})
	var got []*broker.Delivery
	for range len(bodies) + 1 {
		d := e.receive(c, 1)[0]
		e.settle(c, broker.Ack, d)
		if string(d.Body) != sentinel {
			got = append(got, d)
		}
	}
	e.close(c)
	if texts := texts(got); !slices.Equal(texts, sorted(bodies)) {
		e.Errorf("left in the queue: got %q, want %q", texts, sorted(bodies))
	}
	return got
}

// awaitEnd waits until a consumer or session has ended, and returns its Err.
func (e *env) awaitEnd(x interface {
	Done() <-chan struct{}
	Err() error
}, what string,
) error {
	e.Helper()
	next(e, x.Done(), "the end of "+what)
	return x.Err()
}

// drainDeliveries reads deliveries until their channel is closed, and returns them.
func (e *env) drainDeliveries(c broker.Consumer) []*broker.Delivery {
	e.Helper()
	var rest []*broker.Delivery
	for {
		d, ok := next(e, c.Deliveries(), "the end of the deliveries")
		if !ok {
			return rest
		}
		rest = append(rest, d)
	}
}

// next receives from ch; ok is false when it is closed.
func next[T any](e *env, ch <-chan T, what string) (v T, ok bool) {
	e.Helper()
	select {
	case v, ok = <-ch:
	case <-e.ctx.Done():
		e.Fatalf("no %s within %v", what, timeout)
	}
	return v, ok
}

func wait[T any](e *env, ch <-chan T, what string) T {
	e.Helper()
	v, ok := next(e, ch, what)
	if !ok {
		e.Fatalf("closed while waiting for %s", what)
	}
	return v
}

func (e *env) wantError(err, target error) {
	e.Helper()
	if !errors.Is(err, target) {
		e.Errorf("got error %v, want %v", err, target)
	}
}

func texts(ds []*broker.Delivery) []string {
	out := make([]string, 0, len(ds))
	for _, d := range ds {
		out = append(out, string(d.Body))
	}
	slices.Sort(out)
	return out
}

func sorted(in []string) []string {
	out := slices.Clone(in)
	slices.Sort(out)
	if out == nil {
		out = []string{}
	}
	return out
}

// without returns the bodies that are not among ds.
func without(bodies []string, ds []*broker.Delivery) []string {
	gone := texts(ds)
	return slices.DeleteFunc(slices.Clone(bodies), func(body string) bool {
		_, found := slices.BinarySearch(gone, body)
		return found
	})
}

// numbered returns n different bodies.
func numbered(n int) []string {
	out := make([]string, n)
	for i := range out {
		out[i] = fmt.Sprintf("m%05d", i)
	}
	return out
}

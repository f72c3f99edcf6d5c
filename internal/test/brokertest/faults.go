package brokertest

import (
	"github.com/magne-actors/magne-actors/broker"
)

var faultCases = []testCase{
	{name: "ConnectionsDropped", run: testConnectionsDropped, skip: func(f Features) bool { return f.DropConnections == nil }},
	{name: "DroppedWhilePublishing", run: testDroppedWhilePublishing, skip: func(f Features) bool { return f.DropConnections == nil }},
	{name: "Restart", run: testRestart, skip: func(f Features) bool { return f.Restart == nil }},
}

// testConnectionsDropped drops the connection while deliveries are unsettled. The session and its
// consumer must end, late settlements must fail, and a new session must receive exactly the unsettled
// messages.
func testConnectionsDropped(e *env) {
	for _, credit := range []int{50, e.f.Credit} {
		s := e.dial()
		q := e.queue()
		settled := make(chan int, 100)
		c := e.consume(s, broker.Source{Queue: q, Credit: credit, Settled: func(n int) { settled <- n }})
		e.publish(s, q, numbered(60)...)
		got := e.receive(c, 50)
		e.settle(c, broker.Ack, got[:20]...)
		for n := 20; n > 0; {
			n -= wait(e, settled, "a call of Settled")
		}
		// The acks have been written. The reply to Cancel proves that the broker has read them.
		if err := c.Cancel(e.ctx); err != nil {
			e.Fatal(err)
		}
		e.f.DropConnections(e.T)
		if err := e.awaitEnd(s, "the session"); err == nil {
			e.Error("the session does not say why it ended")
		}
		if err := e.awaitEnd(c, "the consumer"); err == nil {
			e.Error("the consumer does not say why it ended")
		}
		e.drainDeliveries(c)
		for _, d := range got[20:] {
			e.wantError(c.Settle(d.Tag, broker.Ack), broker.ErrStale)
		}
		e.wantOnly(e.dial(), q, without(numbered(60), got[:20])...)
	}
}

// testDroppedWhilePublishing drops the connections three times while a publisher resends every
// message that fails. All messages must reach the queue; duplicates are allowed.
func testDroppedWhilePublishing(e *env) {
	s := e.dial()
	q := e.queue()
	e.declare(s, q)
	dropped := make(chan struct{})
	// Goroutines: injects the faults while the test publishes; the test waits for it.
	go func() {
		defer close(dropped)
		for range 3 {
			e.f.DropConnections(e.T)
		}
	}()
	published := 0
	failures := 0
	for again := true; again; {
		var failed int
		s, failed = e.publishUntilConfirmed(s, q, published, 200)
		published = published + 200
		failures = failures + failed
		select {
		case <-dropped:
			again = false
		default:
		}
	}
	e.Logf("%d messages, %d failed at first", published, failures)
	seen := map[string]bool{}
	// Use a new session, because the consuming connection of s may have been dropped.
	c := e.consume(e.dial(), broker.Source{Queue: q, Credit: e.f.Credit})
	for len(seen) < published {
		d := e.receive(c, 1)[0]
		seen[string(d.Body)] = true
		e.settle(c, broker.Ack, d)
	}
}

// publishUntilConfirmed publishes n messages, numbered from first, and resends each until it is
// confirmed. It returns the last session that it used and the number of failed attempts.
func (e *env) publishUntilConfirmed(s broker.Session, q broker.Queue, first, n int) (broker.Session, int) {
	todo := numbered(first + n)[first:]
	failures := 0
	for len(todo) > 0 {
		select {
		case <-s.Done():
			s = e.dial()
		default:
		}
		type answer struct {
			body string
			err  error
		}
		answers := make(chan answer, len(todo))
		for _, body := range todo {
			p := &broker.Publication{RoutingKey: q.Name, Body: []byte(body)}
			if err := s.Publish(e.ctx, p, func(err error) { answers <- answer{body, err} }); err != nil {
				answers <- answer{body, err}
			}
		}
		var failed []string
		for range todo {
			if a := wait(e, answers, "an answer"); a.err != nil {
				failed = append(failed, a.body)
			}
		}
		todo = failed
		failures = failures + len(failed)
	}
	return s, failures
}

// testRestart restarts the broker while a consumer has unsettled deliveries.
func testRestart(e *env) {
	s := e.dial()
	q := e.queue()
	q.Durable = true
	c := e.consume(s, broker.Source{Queue: q, Credit: 50})
	e.publish(s, q, numbered(60)...)
	got := e.receive(c, 50)
	e.settle(c, broker.Ack, got[:20]...)
	e.close(c)
	c = e.consume(s, broker.Source{Queue: q, Credit: 50})
	e.receive(c, 40)
	e.f.Restart(e.T)
	e.startTimeout() // on a busy machine, RabbitMQ can take more than a minute to restart
	if err := e.awaitEnd(s, "the session"); err == nil {
		e.Error("the session does not say why it ended")
	}
	next(e, c.Done(), "the end of the consumer")
	fresh := e.dial()
	if e.f.Durable {
		e.wantOnly(fresh, q, without(numbered(60), got[:20])...)
	} else {
		e.wantOnly(fresh, q)
	}
}

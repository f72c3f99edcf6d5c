package brokertest

import (
	"github.com/magne-actors/magne-actors/broker"
)

var topologyCases = []testCase{
	{name: "DeclareMissing", run: testDeclareMissing},
	{name: "DeclareDifferent", run: testDeclareDifferent},
	{name: "DeclareAgain", run: testDeclareAgain},
	{name: "DeclareDead", run: testDeclareDead},
	{name: "DeclareExisting", run: testDeclareExisting},
	{name: "DeclareAlone", run: testDeclareAlone},
	{name: "QueueDeleted", run: testQueueDeleted, skip: func(f Features) bool { return f.DeleteQueue == nil }},
}

// wantTopologyError checks that consuming from q fails with ErrTopology and that the session stays
// usable.
func (e *env) wantTopologyError(s broker.Session, q broker.Queue) {
	e.Helper()
	c, err := s.Consume(e.ctx, broker.Source{Queue: q, Credit: 1})
	if err == nil {
		e.close(c)
	}
	e.wantError(err, broker.ErrTopology)
	select {
	case <-s.Done():
		e.Fatalf("the session died: %v", s.Err())
	default:
	}
}

func testDeclareMissing(e *env) {
	s := e.dial()
	neighbour := e.queue()
	other := e.queue()
	c := e.consume(s, broker.Source{Queue: neighbour, Credit: 1})
	for _, mode := range []broker.Declare{broker.DeclarePassive, broker.DeclareMatch, broker.DeclareExisting} {
		q := other
		q.Declare = mode
		e.wantTopologyError(s, q)
	}
	// The failed attempts did not create the queue, and the other consumer still works.
	p := &broker.Publication{RoutingKey: other.Name}
	e.wantError(broker.PublishAndWait(e.ctx, s, p), broker.ErrUnroutable)
	e.publish(s, neighbour, "alive")
	e.settle(c, broker.Ack, e.receive(c, 1)...)
}

func testDeclareDifferent(e *env) {
	s := e.dial()
	q := e.queue()
	e.declare(s, q)
	different := q
	different.Args = map[string]any{"x-message-ttl": int32(600_000)}
	e.wantTopologyError(s, different)
	different.Declare = broker.DeclareMatch
	e.wantTopologyError(s, different)
	different.Declare = broker.DeclarePassive // accepts the existing arguments
	e.declare(s, different)
}

func testDeclareAgain(e *env) {
	s := e.dial()
	q := e.queue()
	q.Exchange = q.Name + ".x"
	for _, mode := range []broker.Declare{broker.DeclareCreate, broker.DeclareCreate, broker.DeclareMatch, broker.DeclarePassive} {
		q.Declare = mode
		e.declare(s, q)
	}
}

// testDeclareDead checks that the dead-letter queue is declared together with its queue, in the same
// mode.
func testDeclareDead(e *env) {
	s := e.dial()
	q := e.queue()
	dead := e.queue()
	dead.Exchange = dead.Name + ".x"
	dead.Key = "dead key"
	withDead := q
	withDead.Dead = &dead
	e.declare(s, q)
	withDead.Declare = broker.DeclarePassive
	e.wantTopologyError(s, withDead) // the queue exists, but its dead-letter queue does not
	withDead.Declare = broker.DeclareMatch
	e.wantTopologyError(s, withDead)
	withDead.Declare = broker.DeclareCreate
	e.declare(s, withDead)
	p := &broker.Publication{Exchange: dead.Exchange, RoutingKey: "dead key", Body: []byte("a dead letter")}
	if err := broker.PublishAndWait(e.ctx, s, p); err != nil {
		e.Fatal(err)
	}
	e.wantOnly(s, dead, "a dead letter")
	withDead.Declare = broker.DeclarePassive
	e.declare(s, withDead)
}

// testDeclareExisting checks that a queue with other arguments gets its bindings and its dead-letter queue, and that
// nothing is created while the queue or its exchange is missing.
func testDeclareExisting(e *env) {
	s := e.dial()
	theirs := e.queue()
	theirs.Exchange = theirs.Name + ".x"
	dead := e.queue()
	q := theirs
	q.Declare = broker.DeclareExisting
	q.Args = map[string]any{"x-message-ttl": int32(600_000)}
	q.Key = "new key"
	q.Dead = &dead
	e.wantTopologyError(s, q)
	e.declare(s, theirs)
	misspelt := q
	misspelt.Exchange += "x"
	e.wantTopologyError(s, misspelt)
	e.wantError(broker.PublishAndWait(e.ctx, s, &broker.Publication{RoutingKey: dead.Name}), broker.ErrUnroutable)

	e.declare(s, q)
	q.MoreKeys = []string{"later key"}
	e.declare(s, q)
	for _, key := range []string{"new key", "later key"} {
		if err := broker.PublishAndWait(e.ctx, s, &broker.Publication{Exchange: q.Exchange, RoutingKey: key, Body: []byte(key)}); err != nil {
			e.Fatal(err)
		}
		e.wantOnly(s, theirs, key)
	}
	e.publish(s, dead, "a dead letter")
	e.wantOnly(s, dead, "a dead letter")
}

// testDeclareAlone checks that Declare creates a queue that accepts messages before it has a
// consumer.
func testDeclareAlone(e *env) {
	s := e.dial()
	q := e.queue()
	dead := e.queue()
	q.Dead = &dead
	q.Declare = broker.DeclareMatch
	e.wantError(s.Declare(e.ctx, q), broker.ErrTopology)
	q.Declare = broker.DeclareCreate
	for range 2 {
		if err := s.Declare(e.ctx, q); err != nil {
			e.Fatal(err)
		}
	}
	e.publish(s, q, "early")
	e.publish(s, dead, "a dead letter")
	e.wantOnly(s, q, "early")
	different := q
	different.Args = map[string]any{"x-message-ttl": int32(600_000)}
	e.wantError(s.Declare(e.ctx, different), broker.ErrTopology)
	e.declare(s, q) // the session is still usable
}

func testQueueDeleted(e *env) {
	for _, credit := range []int{5, e.f.Credit} {
		s := e.dial()
		q := e.queue()
		neighbour := e.queue()
		c := e.consume(s, broker.Source{Queue: q, Credit: credit})
		other := e.consume(s, broker.Source{Queue: neighbour, Credit: 1})
		e.publish(s, q, "one")
		got := e.receive(c, 1)[0]
		e.f.DeleteQueue(e.T, q.Name)
		e.wantError(e.awaitEnd(c, "the consumer of a deleted queue"), broker.ErrCancelled)
		e.drainDeliveries(c)
		e.wantError(c.Settle(got.Tag, broker.Ack), broker.ErrStale)
		e.publish(s, neighbour, "alive")
		e.settle(other, broker.Ack, e.receive(other, 1)...)
		e.declare(s, q) // the same session can consume from it again
	}
}

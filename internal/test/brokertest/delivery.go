package brokertest

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/broker"
)

var deliveryCases = []testCase{
	{name: "Properties", run: testProperties},
	{name: "NoProperties", run: testNoProperties},
	{name: "Exchange", run: testExchange},
	{name: "Bodies", run: testBodies},
	{name: "Order", run: testOrder},
	{name: "Credit", run: testCredit},
	{name: "CreditReturns", run: testCreditReturns},
	{name: "Renew", run: testRenew},
}

// testProperties checks that message properties and headers of various types arrive unchanged.
func testProperties(e *env) {
	s := e.dial()
	q := e.queue()
	c := e.consume(s, broker.Source{Queue: q, Credit: 10})
	want := broker.Properties{
		ContentType: "application/json", ContentEncoding: "identity",
		MessageID: "id-1", CorrelationID: "corr-1", Type: "resize",
		ReplyTo: "replies", Expiration: "600000", AppID: "brokertest",
		Timestamp: time.Unix(1_700_000_000, 0), Priority: 3, Persistent: true,
		Headers: map[string]any{
			"text": "ä", "yes": true, "none": nil,
			"small": int32(-7), "large": int64(1) << 40, "float": 1.5,
			"bytes": []byte{0, 255}, "time": time.Unix(1_600_000_000, 0),
			"list":  []any{"a", int32(1), map[string]any{"deep": []any{}}},
			"table": map[string]any{"k": "v", "t": map[string]any{"n": int32(2)}},
		},
	}
	p := &broker.Publication{Properties: want, RoutingKey: q.Name, Body: []byte("body")}
	if err := broker.PublishAndWait(e.ctx, s, p); err != nil {
		e.Fatal(err)
	}
	got := e.receive(c, 1)[0]
	e.settle(c, broker.Ack, got)
	bothEmpty := func(x, y []any) bool { return len(x) == 0 && len(y) == 0 } // treats nil and empty lists as equal
	options := cmp.Options{
		cmp.FilterValues(bothEmpty, cmp.Ignore()),
		cmp.Comparer(func(x, y time.Time) bool { return x.Equal(y) }),
	}
	if diff := cmp.Diff(want, got.Properties, options); diff != "" {
		e.Errorf("properties (-want +got):\n%s", diff)
	}
	wantDelivery := broker.Delivery{Queue: q.Name, RoutingKey: q.Name, Body: []byte("body")}
	gotDelivery := broker.Delivery{
		Queue: got.Queue, Exchange: got.Exchange, RoutingKey: got.RoutingKey,
		Redelivered: got.Redelivered, Body: got.Body,
	}
	if diff := cmp.Diff(wantDelivery, gotDelivery); diff != "" {
		e.Errorf("delivery (-want +got):\n%s", diff)
	}
}

func testNoProperties(e *env) {
	s := e.dial()
	q := e.queue()
	c := e.consume(s, broker.Source{Queue: q, Credit: 1})
	if err := broker.PublishAndWait(e.ctx, s, &broker.Publication{RoutingKey: q.Name}); err != nil {
		e.Fatal(err)
	}
	got := e.receive(c, 1)[0]
	e.settle(c, broker.Ack, got)
	if diff := cmp.Diff(broker.Properties{}, got.Properties); diff != "" || len(got.Body) != 0 {
		e.Errorf("got body %q and properties (-want +got):\n%s", got.Body, diff)
	}
}

// testExchange checks routing through the queue's own exchange with a custom binding key.
func testExchange(e *env) {
	s := e.dial()
	q := e.queue()
	q.Exchange = q.Name + ".x"
	q.Key = "the key"
	c := e.consume(s, broker.Source{Queue: q, Credit: 1})
	p := &broker.Publication{Exchange: q.Exchange, RoutingKey: "the key", Body: []byte("hello")}
	if err := broker.PublishAndWait(e.ctx, s, p); err != nil {
		e.Fatal(err)
	}
	got := e.receive(c, 1)[0]
	e.settle(c, broker.Ack, got)
	if got.Exchange != q.Exchange || got.RoutingKey != "the key" {
		e.Errorf("got exchange %q, key %q, want %q, %q", got.Exchange, got.RoutingKey, q.Exchange, "the key")
	}
}

func testBodies(e *env) {
	s := e.dial()
	q := e.queue()
	c := e.consume(s, broker.Source{Queue: q, Credit: 1})
	pattern := []byte("0123456789abcdef\x00\xff\xce")
	for _, size := range []int{0, 1, 4096, 131_064, 131_065, 1<<20 + 1, 5 << 20} {
		body := bytes.Repeat(pattern, size/len(pattern)+1)[:size]
		if err := broker.PublishAndWait(e.ctx, s, &broker.Publication{RoutingKey: q.Name, Body: body}); err != nil {
			e.Fatalf("%d bytes: %v", size, err)
		}
		got := e.receive(c, 1)[0]
		e.settle(c, broker.Ack, got)
		if !bytes.Equal(got.Body, body) {
			e.Errorf("a body of %d bytes came back different, with %d bytes", size, len(got.Body))
		}
	}
}

// testOrder checks that a consumer with a small prefetch count receives messages in publishing order.
func testOrder(e *env) {
	s := e.dial()
	q := e.queue()
	e.declare(s, q)
	want := numbered(300)
	e.publish(s, q, want...)
	c := e.consume(s, broker.Source{Queue: q, Credit: 300})
	var got []string
	for _, d := range e.receive(c, 300) {
		got = append(got, string(d.Body))
		e.settle(c, broker.Ack, d)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		e.Errorf("order (-want +got):\n%s", diff)
	}
}

// testCredit checks that a consumer receives exactly its prefetch count of messages, by showing that
// a second consumer receives all the others.
func testCredit(e *env) {
	for _, credit := range []int{1, 7, e.f.Credit} {
		s := e.dial()
		q := e.queue()
		first := e.consume(s, broker.Source{Queue: q, Credit: credit})
		all := numbered(2*credit + 5)
		e.publish(s, q, all...)
		got := e.receive(first, credit)
		second := e.consume(s, broker.Source{Queue: q, Credit: len(all)})
		rest := e.receive(second, len(all)-credit)
		if seen := texts(append(got, rest...)); !slices.Equal(seen, all) {
			e.Errorf("credit %d: the two consumers got %d different messages, want %d", credit, len(slices.Compact(seen)), len(all))
		}
		e.settle(first, broker.Ack, got...)
		e.settle(second, broker.Ack, rest...)
		e.close(first)
		e.close(second)
		e.wantOnly(s, q)
	}
}

// testCreditReturns checks that both acks and rejects free a prefetch slot.
func testCreditReturns(e *env) {
	for _, credit := range []int{1, 10} {
		s := e.dial()
		q := e.queue()
		c := e.consume(s, broker.Source{Queue: q, Credit: credit})
		e.publish(s, q, numbered(100)...)
		for i := range 100 {
			v := broker.Ack
			if i%10 == 3 {
				v = broker.Reject
			}
			e.settle(c, v, e.receive(c, 1)...)
		}
		e.publish(s, q, fmt.Sprintf("credit %d", credit))
		e.settle(c, broker.Ack, e.receive(c, 1)...)
	}
}

// testRenew checks the optional method with which a pool keeps jobs until they are due. A consumer that
// has it must deliver exactly the new credit, and must still settle its earlier deliveries.
func testRenew(e *env) {
	s := e.dial()
	q := e.queue()
	c := e.consume(s, broker.Source{Queue: q, Credit: 3})
	renewer, ok := c.(interface{ Renew(credit int) })
	if !ok {
		e.Skip("the consumer cannot be renewed")
	}
	e.publish(s, q, numbered(40)...)
	got := e.receive(c, 3)
	for range 10 {
		renewer.Renew(2)
		got = append(got, e.receive(c, 2)...)
	}
	second := e.consume(s, broker.Source{Queue: q, Credit: 40})
	e.settle(second, broker.Ack, e.receive(second, 40-len(got))...)
	e.close(second)
	e.settle(c, broker.Ack, got[1:]...)
	e.close(c)
	e.wantOnly(s, q, string(got[0].Body))
}

package amqp_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestQuorumQueueDeadLetters rejects a task and finds it among the dead letters.
func TestQuorumQueueDeadLetters(t *testing.T) {
	s := dial(t, amqp.Dialer{URL: testenv.RabbitMQ(t)})
	q := amqp.QuorumQueue(testenv.Name(t))
	c := consume(t, s, q, 10)
	p := &broker.Publication{RoutingKey: q.Name, Body: []byte("poison")}
	p.Persistent = true
	if err := broker.PublishAndWait(t.Context(), s, p); err != nil {
		t.Fatal(err)
	}
	if err := c.Settle(receive(t, c).Tag, broker.Reject); err != nil {
		t.Fatal(err)
	}
	dead := consume(t, s, broker.Queue{Name: amqp.DeadQueue(q.Name), Declare: broker.DeclarePassive}, 10)
	got := receive(t, dead)
	if string(got.Body) != "poison" || got.Exchange != amqp.DeadExchange || got.RoutingKey != q.Name {
		t.Errorf("got %q from exchange %q, key %q", got.Body, got.Exchange, got.RoutingKey)
	}
	if reason := got.Headers["x-first-death-reason"]; reason != "rejected" {
		t.Errorf("x-first-death-reason: got %v, want rejected", reason)
	}
	deaths, ok := got.Headers["x-death"].([]any)
	if !ok || len(deaths) != 1 {
		t.Fatalf("x-death: got %#v", got.Headers["x-death"])
	}
	if death, ok := deaths[0].(map[string]any); !ok || death["queue"] != q.Name {
		t.Errorf("x-death: got %#v, want a map[string]any that names the queue", deaths[0])
	}
	// A worker that quarantines goes the same way.
	p.Exchange = amqp.DeadExchange
	if err := broker.PublishAndWait(t.Context(), s, p); err != nil {
		t.Errorf("publish to the dead-letter exchange: %v", err)
	}
}

// TestMagneQueue checks the declaration against what magne's clients declare: a
// difference would be a 406 for whoever comes second.
func TestMagneQueue(t *testing.T) {
	n := testenv.SharedNode(t)
	s := dial(t, amqp.Dialer{URL: n.URL})
	name := testenv.Name(t)
	consume(t, s, amqp.MagneQueue(name), 1)
	out, err := n.Ctl(t.Context(), "list_queues", "name", "durable", "auto_delete", "arguments", "type")
	if err != nil {
		t.Fatal(err)
	}
	arguments := "[]"
	if n.Version.Major() >= 4 { // it adds the default type to a declaration without one
		arguments = `[{"x-queue-type","classic"}]`
	}
	wantLine(t, out, name+"\tfalse\tfalse\t"+arguments+"\tclassic")
	const kind, limit = `{"x-queue-type","quorum"}`, `{"x-delivery-limit",1000000}` // the broker keeps their random order
	wantLine(t, strings.ReplaceAll(out, limit+","+kind, kind+","+limit), amqp.DeadQueue(name)+"\ttrue\tfalse\t["+kind+","+limit+"]\tquorum")
	if out, err = n.Ctl(t.Context(), "list_exchanges", "name", "type", "durable", "auto_delete", "arguments"); err != nil {
		t.Fatal(err)
	}
	wantLine(t, out, name+"\tdirect\tfalse\tfalse\t[]")
	wantLine(t, out, amqp.DeadExchange+"\tdirect\ttrue\tfalse\t[]")
	if out, err = n.Ctl(t.Context(), "list_bindings", "source_name", "destination_name", "routing_key"); err != nil {
		t.Fatal(err)
	}
	wantLine(t, out, name+"\t"+name+"\t"+name)
	wantLine(t, out, amqp.DeadExchange+"\t"+amqp.DeadQueue(name)+"\t"+name)
}

func wantLine(t *testing.T, out, want string) {
	t.Helper()
	for line := range strings.Lines(out) {
		if strings.TrimSpace(line) == want {
			return
		}
	}
	t.Errorf("no line %q in\n%s", want, out)
}

// TestTopologyErrorsAdvise checks that the error says what to do.
func TestTopologyErrorsAdvise(t *testing.T) {
	s := dial(t, amqp.Dialer{URL: testenv.RabbitMQ(t)})
	q := amqp.MagneQueue(testenv.Name(t))
	missing := q
	missing.Name += ".missing"
	missing.Declare, missing.Dead = broker.DeclarePassive, nil
	consume(t, s, q, 1)
	other := amqp.QuorumQueue(q.Name)
	quorum := amqp.QuorumQueue(q.Name + ".quorum")
	consume(t, s, quorum, 1)
	classic := amqp.PriorityQueue(q.Name+".classic", 3)
	consume(t, s, classic, 1)
	invalid := broker.Queue{Name: q.Name + ".invalid", Durable: true, Args: map[string]any{"x-message-ttl": "long"}}
	for _, c := range []struct {
		name string
		q    broker.Queue
		want []string
	}{
		{"other arguments", other, []string{q.Name, "PRECONDITION_FAILED", "declare: existing"}},
		{"added priorities", amqp.PriorityQueue(quorum.Name, 5), []string{"undo that"}},
		{"changed priorities", amqp.PriorityQueue(classic.Name, 5), []string{"priorities: 3", "a new queue"}},
		{"invalid arguments", invalid, []string{"x-message-ttl", "correct the pool's queue_arguments"}},
		{"missing", missing, []string{missing.Name, "NOT_FOUND", "start that application", "topology apply"}},
	} {
		_, err := s.Consume(t.Context(), broker.Source{Queue: c.q, Credit: 1})
		if !errors.Is(err, broker.ErrTopology) {
			t.Fatalf("%s: got %v, want ErrTopology", c.name, err)
		}
		for _, want := range c.want {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: the error lacks %q: %v", c.name, want, err)
			}
		}
	}
}

// TestTopologyOfAQueue checks that existing objects are accepted, but invalid arguments are not.
func TestTopologyOfAQueue(t *testing.T) {
	s, name := dial(t, amqp.Dialer{URL: testenv.RabbitMQ(t)}), testenv.Name(t)
	if err := s.Declare(t.Context(), broker.Queue{Name: name, Durable: true, Exchange: name}); err != nil {
		t.Fatal(err)
	}
	c := consume(t, s, broker.Queue{Name: name, Topology: &broker.Topology{
		Exchanges: []broker.Exchange{{Name: name, Kind: "topic"}},
		Queues:    []broker.Queue{{Name: name, Durable: true, Args: map[string]any{"x-max-priority": 5}}},
		Bindings:  []broker.Binding{{Exchange: name, Key: "added", Queue: name}},
	}}, 1)
	if err := broker.PublishAndWait(t.Context(), s, &broker.Publication{Exchange: name, RoutingKey: "added"}); err != nil {
		t.Fatal(err)
	}
	receive(t, c)

	invalid := broker.Queue{Name: name + ".invalid", Durable: true, Args: map[string]any{"x-message-ttl": "long"}}
	err := s.Declare(t.Context(), broker.Queue{Name: invalid.Name, Topology: &broker.Topology{Queues: []broker.Queue{invalid}}})
	if !errors.Is(err, broker.ErrTopology) || !strings.Contains(err.Error(), "x-message-ttl") {
		t.Errorf("got %v, want the broker's refusal of x-message-ttl", err)
	}
}

package difftest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestNextConsumerOfQuorumQueue records a known difference. When several consumers of one
// priority have room, RabbitMQ's quorum queue picks the one that has had room the longest.
// The embedded broker goes on with its round-robin order, as a classic queue does. AMQP
// allows both, so the random sequences give each consumer of a quorum queue its own priority.
func TestNextConsumerOfQuorumQueue(t *testing.T) {
	publish := func(body string) op {
		return op{m: &wire.BasicPublish{RoutingKey: "q0"}, props: &wire.Properties{}, body: body}
	}
	ops := []op{
		{m: &wire.QueueDeclare{Queue: "q0", Durable: true, Arguments: wire.Table{
			"x-queue-type": "quorum", "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "q0",
		}}},
		{ch: 0, m: &wire.BasicQos{PrefetchCount: 1}},
		{ch: 1, m: &wire.BasicQos{PrefetchCount: 1}},
		{ch: 0, m: &wire.BasicConsume{Queue: "q0", ConsumerTag: "c0"}},
		{ch: 1, m: &wire.BasicConsume{Queue: "q0", ConsumerTag: "c1"}},
		publish("m1"),
		publish("m2"),
		{ch: 1, what: "ack"},
		{ch: 0, what: "reject"}, // m1 is dead-lettered into the same queue
	}
	for name, c := range map[string]struct {
		broker broker
		want   []string
	}{
		"rabbitmq": {rabbit(t), []string{"c0", "c1", "c1"}},
		"embedded": {embeddedBroker(t), []string{"c0", "c1", "c0"}},
	} {
		got, trace := deliveries(t, newWorld(t, c.broker), ops, len(c.want))
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got deliveries to %v, want %v\n%s", name, got, c.want, strings.Join(trace, "\n"))
		}
	}
}

// deliveries runs ops on quorum queues, and returns the consumer of each delivery. A run waits only briefly after each
// operation, so it is repeated if one of the n deliveries came too late to be seen or settled.
func deliveries(t *testing.T, w *world, ops []op, n int) (consumers, trace []string) {
	t.Helper()
	runs := 0
	testenv.Eventually(t, fmt.Sprintf("a run with %d deliveries", n), func() (bool, any) {
		runs++
		var err error
		if trace, err = w.run(fmt.Sprintf("next%d.", runs), true, ops); err != nil {
			t.Fatalf("%v\n%s", err, strings.Join(trace, "\n"))
		}
		consumers = nil
		for _, line := range trace {
			if _, rest, ok := strings.Cut(line, " deliver "); ok {
				consumers = append(consumers, strings.Fields(rest)[0])
			}
		}
		text := strings.Join(trace, "\n")
		settled := strings.Count(text, "-> sent #")
		return len(consumers) >= n && settled == n-1, text
	})
	return consumers, trace
}

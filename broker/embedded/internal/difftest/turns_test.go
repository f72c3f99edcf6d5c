package difftest

import (
	"slices"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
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
		w := newWorld(t, c.broker)
		trace, err := w.run("next.", true, ops)
		var got []string
		for _, line := range trace {
			if _, rest, ok := strings.Cut(line, " deliver "); ok {
				got = append(got, strings.Fields(rest)[0])
			}
		}
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%s: got deliveries to %v, %v, want %v\n%s", name, got, err, c.want, strings.Join(trace, "\n"))
		}
	}
}

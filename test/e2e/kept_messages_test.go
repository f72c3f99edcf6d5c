package e2e_test

import (
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestAMonitorThatReadsDeadLettersDeletesNone(t *testing.T) {
	instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) {
		a := instance.Start(t, instance.Setup{URL: r.URL, Pools: "p: {queue: work, tasks: {echo: {builtin: echo}}}"})
		a.Look(0, "publish", "echo", "--in", "1s")
		a.Settled("p", 1)
		for _, queue := range []string{instance.Dead("work"), delayqueue.UndeliveredQueue} {
			r.Task(queue, "echo", 1)
			for range *limitRounds {
				testenv.Eventually(t, "the monitor reads "+queue, func() (bool, any) {
					d, ok, err := r.Ch.Get(queue, false)
					return ok && d.Reject(true) == nil, err
				})
			}
			r.Returned(queue, 1)
		}
		for _, command := range []string{"doctor", "topology plan"} {
			if got := a.Look(0, strings.Fields(command)...); strings.Contains(got, "magne-actors-dead-letters") {
				t.Errorf("%s names a policy that no queue needs:\n%s", command, got)
			}
		}
	})
}

func TestADeadLetterQueueWithoutTheLimitIsUsedAsItIs(t *testing.T) {
	instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) {
		for _, queue := range []string{instance.Dead("work"), delayqueue.UndeliveredQueue} {
			r.Declare(queue, amqp091.Table{"x-queue-type": "quorum"})
			r.Task(queue, "echo", 1)
		}
		a := instance.Start(t, instance.Setup{URL: r.URL, Pools: "p: {queue: work, tasks: {echo: {builtin: echo}}}"})
		a.Look(0, "publish", "echo", "--in", "1s")
		r.Task("work", "unknown", 2)
		r.Holds(instance.Dead("work"), 2)
		for _, command := range []string{"doctor", "topology plan"} {
			got := a.Look(0, strings.Fields(command)...)
			if hasLimit := strings.Contains(got, "RabbitMQ 4."); strings.Contains(got, "magne-actors-dead-letters") != hasLimit {
				t.Errorf("%s: got\n%s\nwant the policy only on RabbitMQ 4", command, got)
			}
		}
	})
}

func TestADeadLetterQueueThatExpiresMessagesIsNotAccepted(t *testing.T) {
	instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) {
		r.Declare(instance.Dead("work"), amqp091.Table{"x-queue-type": "quorum", "x-message-ttl": int32(1000)})
		a := instance.Setup{URL: r.URL, Pools: "p: {queue: work, tasks: {echo: {builtin: echo}}}"}.Write(t)
		got := instance.Command(t, nil, "topology", "plan", "-c", a.Config).Want(t, 1)
		instance.Contains(t, got.Stdout, "x-message-ttl")
	})
}

// publishAsMagne does what magne's own publisher does. Nothing is durable or persistent.
func publishAsMagne(t *testing.T, url string, n int) {
	t.Helper()
	r := instance.Dial(t, url)
	if err := r.Ch.ExchangeDeclare("ECHO", "direct", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Ch.QueueDeclare("ECHO", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	if err := r.Ch.QueueBind("ECHO", "ECHO", "ECHO", false, nil); err != nil {
		t.Fatal(err)
	}
	for range n {
		r.Publish("ECHO", amqp091.Publishing{Body: []byte(`{"func": "echo", "args": []}`)})
	}
}

func TestTheEmbeddedBrokerKeepsTheQueuesOfMagne(t *testing.T) {
	const pool = "echo: {codec: magne, tasks: {echo: {builtin: echo}}"
	declare := func(more string) func(*testing.T, *instance.Broker) {
		return func(t *testing.T, b *instance.Broker) {
			instance.Start(t, instance.Setup{URL: b.URL, Pools: pool + more + "}"}).Stop()
		}
	}
	for name, c := range map[string]struct {
		first func(*testing.T, *instance.Broker)
		kept  int
	}{
		"the publisher starts first":      {func(*testing.T, *instance.Broker) {}, 5},
		"the pool starts first":           {declare(""), 5},
		"the pool has another exchange":   {declare(", exchange: {name: other, type: direct}"), 5},
		"the pool asks for no durability": {declare(", durable: false"), 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := instance.StartBroker(t)
			c.first(t, b)
			publishAsMagne(t, b.URL, 5)
			b.Kill()
			b.Again(t)
			publishAsMagne(t, b.URL, 1)
			instance.Dial(t, b.URL).Holds("ECHO", c.kept+1)
			a := instance.Start(t, instance.Setup{URL: b.URL, Pools: pool + "}"})
			a.Settled("echo", c.kept+1)
			a.Look(0, "doctor")
			a.Look(0, "topology", "plan")
		})
	}
}

package e2e_test

import (
	"fmt"
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// removeWithCopies removes a pool by a reload while RabbitMQ accepts none of its dead letters. The originals
// return to the queue, and a later pool dead-letters them. Only the dead letters that were in transit at the
// removal may be duplicated.
func removeWithCopies(t *testing.T, node *testenv.Node) {
	t.Helper()
	const n, slots = 60, 4
	r := instance.Dial(t, node.URL)
	queue := r.Name("")
	pool := fmt.Sprintf("p: {queue: %s, slots: %d, retry: {max_attempts: 1}, tasks: {bad: {builtin: fail}}}\n", queue, slots)
	const other = "other: {queue: other, tasks: {t: {builtin: echo}}}\n"
	a := instance.Start(t, instance.Setup{URL: node.URL, Top: "shutdown: 2s", Pools: pool + other})
	a.Look(0, "pause", "p")
	for i := range n {
		r.Publish(queue, amqp091.Publishing{MessageId: fmt.Sprint(i), ContentType: "application/json", DeliveryMode: amqp091.Persistent, Body: []byte(`{"task":"bad","args":["x"]}`)})
	}
	instance.Alarm(t, node, true)
	a.Look(0, "resume", "p")
	a.UntilNode("router:p", "copies wait", func(b *supervisor.Node) bool { return b.InFlight != nil && *b.InFlight > 0 })
	// Wait for this cause, because the pool may also be unready for a moment while it subscribes.
	a.UntilNode("router:p", "it is unready while nothing is done", func(n *supervisor.Node) bool {
		return n.Consumer != nil && strings.Contains(n.Consumer.Unready, "the broker has confirmed none for")
	})
	instance.Contains(t, a.Look(1, "status"), "unready", "the broker has confirmed none for")
	a.Rewrite(pool, "")
	if got := fmt.Sprint(a.Changes("reload")); got != "map[p:remove]" {
		t.Errorf("reload: %s", got)
	}
	instance.Alarm(t, node, false)
	t.Logf("%d dead letters and %d in the queue after the removal", r.Ready(instance.Dead(queue)), r.Ready(queue))
	a.Rewrite(other, pool+"    "+other)
	if got := fmt.Sprint(a.Changes("reload")); got != "map[p:add]" {
		t.Errorf("reload: %s", got)
	}
	testenv.Eventually(t, "nothing is left for a stop to give back", func() (bool, any) {
		dead := r.Ready(instance.Dead(queue))
		return dead >= n && r.Ready(queue) == 0, dead
	})
	a.Empty("p")
	a.Stop() // an instance may read dead letters that its pools have not counted
	instance.AllReturned(t, node, instance.Dead(queue))
	letters := r.Drain(instance.Dead(queue))
	total := len(letters)
	ids := map[string]bool{}
	for _, d := range letters {
		ids[d.MessageId] = true
	}
	if len(ids) != n || total > n+slots {
		t.Errorf("%d different ids of %d dead letters, want %d and at most %d twice", len(ids), total, n, slots)
	}
}

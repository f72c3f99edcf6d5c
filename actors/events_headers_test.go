package actors

import (
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
)

func TestARetryOfAnEventKeepsItsFirstDeath(t *testing.T) {
	p := &pool{poolConfig: poolConfig{Pool: withQueue(Pool{})}}
	for queue, want := range map[string]string{"orders": "orders rejected", "magne.v1.delay.0.1": " "} {
		for _, next := range []string{"magne.v1.delay.0.2", "work"} {
			d := orderPaid(map[string]any{"x-first-death-queue": queue, "x-first-death-reason": "rejected"})
			for attempt := 1; attempt <= 3; attempt++ {
				held, m := receiveEvent(t, d)
				got := m.Headers["x-first-death-queue"] + " " + m.Headers["x-first-death-reason"]
				if got != want {
					t.Errorf("from %s, attempt %d: got %q, want %q", queue, attempt, got, want)
				}
				retry := nextAttempt(held, p, &disposition{attempt: attempt, err: errFlaky}, time.Now())
				if queue == "orders" {
					retry.Headers["x-first-death-queue"] = next
					retry.Headers["x-first-death-reason"] = "expired"
				}
				d = &broker.Delivery{Exchange: delayqueue.DeliverExchange, RoutingKey: "work", Properties: retry.Properties, Body: retry.Body}
			}
		}
	}
}

package delayqueue

import (
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

func TestArrivalIsWhenAMessageEnteredItsDelayQueue(t *testing.T) {
	sent := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	moved := sent.Add(time.Hour) // after an outage
	postpone := func(p *broker.Publication) { Postpone(p, "work", sent.Add(63*time.Second), sent) }
	for _, c := range []struct {
		name, queue string
		change      func(*broker.Publication)
		want        time.Time
	}{
		{"first queue", DelayQueue(2, 1), func(*broker.Publication) {}, sent},
		{"with a lead", DelayQueue(2, 1), func(p *broker.Publication) { ReturnEarly(p, 20*time.Second) }, sent},
		{"rescheduled after a lead", DelayQueue(2, 1), func(p *broker.Publication) {
			ReturnEarly(p, 20*time.Second)
			postpone(p)
		}, sent},
		{"later queue", DelayQueue(1, 15), func(p *broker.Publication) { p.Headers["x-death"] = []any{map[string]any{"time": moved}} }, moved},
		{"no due time", DelayQueue(2, 1), func(p *broker.Publication) { p.Headers = nil }, time.Time{}},
	} {
		var p broker.Publication
		postpone(&p)
		c.change(&p)
		if got := Arrival(&broker.Delivery{Properties: p.Properties, RoutingKey: p.RoutingKey, Queue: c.queue}); !got.Equal(c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

func TestTTLIsReadFromTheQueueName(t *testing.T) {
	for name, want := range map[string]time.Duration{DelayQueue(1, 15): 30 * time.Second, "work": 0} {
		if got := TTL(name); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

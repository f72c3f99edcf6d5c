package dlq_test

import (
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/eventmark"
	"github.com/magne-actors/magne-actors/internal/job"
)

func TestACopyKeepsTheOriginalRoutingKey(t *testing.T) {
	type table = map[string]any
	for want, headers := range map[string]table{
		"current":  nil,
		"event":    {eventmark.Header: table{eventmark.RoutingKey: "event"}},
		"rejected": {"x-death": []any{table{"exchange": "shop", "routing-keys": []any{"rejected"}}}},
		"recorded": {job.HeaderReason: "decode", job.HeaderQueue: "q", job.HeaderOrigin: []any{"shop", "recorded"}},
		"":         {job.HeaderReason: "decode", job.HeaderQueue: "q"},
	} {
		p, err := dlq.Again(&broker.Delivery{Exchange: "x", RoutingKey: "current", Properties: broker.Properties{Headers: headers}}, "q")
		if err != nil {
			t.Fatal(err)
		}
		if got := dlq.Read(&broker.Delivery{RoutingKey: "q", Properties: p.Properties}).RoutingKey; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAnEventIsNotReadAsAJobOfAFramework(t *testing.T) {
	const body = `{"task":"a","expires":"2001-01-01T00:00:00Z","actor_name":"a","message_id":"1","options":{"eta":1}}`
	d := &broker.Delivery{Body: []byte(body)}
	d.Headers = map[string]any{eventmark.Header: map[string]any{eventmark.Task: "on_order"}}
	p, err := dlq.Replay(d, "q", 0, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	dlq.SetETA(p, time.Now())
	if l := dlq.Read(d); string(p.Body) != body || l.Task != "on_order" || l.ID == "1" {
		t.Errorf("got %s and %+v, want the same body, the task on_order and a hash as the id", p.Body, l)
	}
}

func TestANumberIsAnID(t *testing.T) {
	if got := dlq.IDOf(&broker.Delivery{Body: []byte(`{"task":"a","id":17}`)}); got != "17" {
		t.Errorf("got %s, want 17", got)
	}
}

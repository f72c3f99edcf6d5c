package web

import (
	"testing"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/eventmark"
	"github.com/magne-actors/magne-actors/internal/test/instance"
)

func TestADeadLetterShowsItsRoutingKey(t *testing.T) {
	page := ask(read(newShop().page(t)), "GET dead?id="+deadID).Body.String()
	instance.Contains(t, page, "routing key <code>order.paid</code> to the exchange <code>shop</code>")
}

func TestAnEventHasNoPublishCommand(t *testing.T) {
	d := &broker.Delivery{Body: []byte(`{}`)}
	d.Headers = map[string]any{eventmark.Header: map[string]any{eventmark.Task: "on_order"}}
	if got := commandOf(d, "q"); got != "" {
		t.Errorf("got %s, want none", got)
	}
}

package config_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/config"
)

func TestAClassicQueueHasNoQuorumArguments(t *testing.T) {
	p := config.Pool{Queue: "q", Arguments: map[string]any{"x-queue-type": "classic"}}
	want := map[string]any{"x-queue-type": "classic", "x-overflow": "reject-publish", "x-dead-letter-exchange": "magne.v1.dead", "x-dead-letter-routing-key": "q"}
	if diff := cmp.Diff(want, p.BrokerQueue().Args); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestAQueueOfEventsIsNotBoundWithItsName(t *testing.T) {
	for keys, refused := range map[string]bool{
		"events: t, exchange: shop":                       true,
		"events: t, exchange: {name: shop, type: topic}":  true,
		"events: t, exchange: {name: shop, keys: [a]}":    false,
		"events: t, exchange: {name: shop, type: fanout}": false,
		"events: t":      false,
		"exchange: shop": false,
	} {
		text := "version: 1\nbroker: {url: 'amqp://127.0.0.1/'}\npools: {p: {tasks: {t: {builtin: echo}}, " + keys + "}}"
		if _, err := config.Parse(strings.NewReader(text), "magne.yaml", nil); (err != nil) != refused {
			t.Errorf("%s: got %v, want refused %v", keys, err, refused)
		}
	}
}

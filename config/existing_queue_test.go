package config_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/queuemode"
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

func TestThePrefetchIsFixedOnlyIfThePoolKeepsItsSubscription(t *testing.T) {
	fixed := queuemode.FixedPrefetch(8)
	for keys, want := range map[string]int{
		"workers: 8, declare: existing":                                 fixed,
		"workers: 8, declare: existing, store: true":                    fixed,
		"workers: 8, declare: passive, events: t":                       fixed,
		"workers: 8, queue_arguments: {x-single-active-consumer: true}": fixed,
		"workers: 8, declare: existing, fair: task":                     64,
		"workers: 8, declare: existing, watermarks: {high: 9}":          9,
		"workers: 8, declare: existing, watermarks: {low: 3}":           8,
		"workers: 1, declare: existing":                                 1,
		"workers: 8, declare: passive":                                  8,
		"workers: 8, events: t":                                         8,
	} {
		text := "version: 1\nbroker: {url: 'amqp://127.0.0.1/'}\nstore: {url: 'sqlite:jobs.db'}\npools: {p: {tasks: {t: {builtin: echo}}, " + keys + "}}"
		f, err := config.Parse(strings.NewReader(text), "magne.yaml", nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := f.Pools[0].Watermarks.High; got != want {
			t.Errorf("%s: got the high watermark %d, want %d", keys, got, want)
		}
	}
}

func TestAnExistingQueueIsNotBoundToItsCodecsExchange(t *testing.T) {
	p := config.Pool{Queue: "q", Codec: "celery", Declare: "existing"}
	if got := p.BrokerQueue().Exchange; got != "" {
		t.Errorf("got the exchange %q, want none", got)
	}
}

package config_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/config"
)

func eventPool(settings string) string {
	return "\npools: {p: {tasks: {a: {builtin: echo}, b: {builtin: echo}}, " + settings + "}}"
}

func TestInvalidEvents(t *testing.T) {
	for settings, want := range map[string]string{
		"events: a, codec: celery":        "cannot be combined with codec celery",
		"events: 'a b'":                   `"a b"`,
		"events: c":                       "no such task",
		"events: {body: text}":            "events.task",
		"events: {task: a, body: xml}":    "base64",
		"events: a, exchange: {name: x}":  "it has no keys",
		"exchange: {name: x, keys: ['']}": "the empty key cannot be the only one",
	} {
		if _, err := config.Parse(strings.NewReader("version: 1"+eventPool(settings)), "magne.yaml", nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", settings, err, want)
		}
	}
}

func TestEventsAreReloaded(t *testing.T) {
	old := parsed(t, eventPool("events: a, exchange: {name: x, keys: [a]}"))
	next := parsed(t, eventPool("events: {task: b, body: text}, exchange: {name: x, keys: [a, b]}"))
	got := config.Diff(old, next)[0]
	if want := []string{"events.body", "events.task", "exchange.keys"}; got.Action != config.ActionRestart || !slices.Equal(slices.Sorted(slices.Values(got.Keys)), want) {
		t.Errorf("got %+v, want a restart for %v", got, want)
	}
}

func TestExchangeKeys(t *testing.T) {
	for keys, want := range map[string][]string{
		"keys: [a, b]": {"a", "b"}, "key: a, keys: [b]": {"a", "b"}, "keys: []": {"p"}, "keys: ['', a, b]": {"a", "", "b"},
	} {
		q := parsed(t, eventPool("exchange: {name: x, "+keys+"}")).Pools[0].BrokerQueue()
		if got := append([]string{q.BindingKey()}, q.MoreKeys...); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", keys, got, want)
		}
	}
}

package config_test

import (
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/config"
)

func TestLengthLimitWarning(t *testing.T) {
	const rabbitMQ = "broker: {url: 'amqp://localhost/'}\n"
	for _, c := range []struct {
		broker, arguments string
		want              bool
	}{
		{rabbitMQ, "x-max-length: 50", true},
		{rabbitMQ, "x-max-length: 50, x-overflow: drop-head", false},
		{"", "x-max-length: 50", false},
	} {
		text := "version: 1\n" + c.broker + "pools: {p: {queue_arguments: {" + c.arguments + "}, tasks: {t: {builtin: echo}}}}"
		f, err := config.Parse(strings.NewReader(text), "magne.yaml", nil)
		if err != nil {
			t.Fatal(err)
		}
		got := false
		for _, w := range f.Warnings() {
			got = got || strings.Contains(w.Message, "all other queues")
		}
		if got != c.want {
			t.Errorf("%s: got the warnings %v, want one about other queues: %v", text, f.Warnings(), c.want)
		}
	}
}

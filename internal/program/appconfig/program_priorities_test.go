package appconfig

import (
	"context"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/config"
)

// oneReply is a broker that gives the same reply about every queue.
type oneReply amqp.Seen

func (r oneReply) LookQueue(context.Context, amqp.QueueSpec) (amqp.Seen, error) {
	return amqp.Seen(r), nil
}

func TestAProgramIsLoadedUnlessItsQueueIsKnownToExist(t *testing.T) {
	const seven = "inequivalent arg 'x-max-priority' for queue 'work' in vhost '/': received '1' but current is '7'"
	const script = `echo '{"priorities": 5}' >"$MAGNE_DESCRIBE"`
	for name, c := range map[string]struct {
		broker     QueueLooker
		keys       string
		priorities uint8
		loads      int
		isLenient  bool
	}{
		"a new queue":                {broker: oneReply{Presence: amqp.Missing}, priorities: 5, loads: 1},
		"one without priorities":     {broker: oneReply{Presence: amqp.Same}},
		"one with other priorities":  {broker: oneReply{Presence: amqp.Differs, Words: seven}, priorities: 7},
		"one with other differences": {broker: oneReply{Presence: amqp.Differs, Words: "inequivalent arg 'durable'"}},
		"an unreachable broker":      {priorities: 5, loads: 1, isLenient: true},
		"the file has the key":       {broker: oneReply{Presence: amqp.Missing}, keys: ", priorities: 0"},
	} {
		text := "version: 1\npools: {work: {program: 'tasks:worker', process: {command: [sh]}" + c.keys + "}}"
		f, err := config.Parse(strings.NewReader(text), "magne.yaml", nil)
		if err != nil {
			t.Fatal(err)
		}
		o, err := f.Options(nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		o.Pools[0].Process.Spec.Command = []string{"sh", "-c", script}
		loads := 0
		found := Priorities{Loading: func(string) { loads++ }}
		for range 2 {
			found.Find(t.Context(), c.broker, f, o.Pools, func(string) { t.Errorf("%s: the program has failed", name) })
		}
		if q := found.Queue(f, &f.Pools[0]); q.MaxPriority() != c.priorities || loads != c.loads || (q.Topology != nil) != c.isLenient {
			t.Errorf("%s: got %d loads and %+v, want %+v", name, loads, q, c)
		}
	}
}

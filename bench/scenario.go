package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/builtin"
	"github.com/magne-actors/magne-actors/task/codec"
)

// scenario is a workload on which magne-actors is compared with a plain amqp091-go consumer.
type scenario struct {
	name, about    string
	n, smoke, runs int // defaults: message count, message count with -smoke, number of runs
	high           func(n int) int

	queue   func(name string) broker.Queue
	codec   task.Codec
	message func(i int) *task.Message
	timeout time.Duration // task timeout; 0 means none, as in magne.yaml

	// mux returns the handlers for magne-actors. The field raw is the equivalent amqp091-go loop.
	mux func(j *job, m *meter) *task.Mux
	// python makes Python worker processes run the tasks, one at a time each, instead of mux.
	python bool
	raw    func(ctx context.Context, j *job, m *meter) error

	// ideal returns the duration of a run with zero overhead. It is nil for tasks that take no time.
	ideal func(n, high int) time.Duration
}

func scenarios() []*scenario {
	return append([]*scenario{
		{
			name: "noop", about: "messages of 100 bytes in a quorum queue, handlers that do nothing",
			n: 100_000, smoke: 2000, runs: 3, high: func(int) int { return 1000 },
			queue: amqp.QuorumQueue, codec: codec.JSON{}, message: noopMessage,
			mux: noopMux, raw: rawNoop,
		},
		{
			name: "latency", about: "magne's mix in magne's format: 1 % of the tasks take 10 s, 29 % 5 s, 20 % 3 s, 50 % 1 s",
			n: 10_000, smoke: 200, runs: 1, high: func(n int) int { return n },
			queue: amqp.MagneQueue, codec: codec.Magne{}, message: latencyMessage, timeout: time.Minute,
			mux: latencyMux, raw: rawLatency, ideal: idealLatency,
		},
	}, processScenarios()...)
}

// scenarioNames lists all scenarios for use in an error message.
func scenarioNames() string {
	var names []string
	for _, s := range scenarios() {
		names = append(names, s.name)
	}
	for _, s := range subcommands() {
		names = append(names, s.name)
	}
	last := len(names) - 1
	return strings.Join(names[:last], ", ") + " or " + names[last]
}

func scenarioByName(name string) (*scenario, error) {
	for _, s := range scenarios() {
		if s.name == name {
			return s, nil
		}
	}
	return nil, fmt.Errorf("unknown scenario %q", name)
}

// noopBody is how long the body of a noop message is, in bytes.
const noopBody = 100

// noopMessage returns a message whose JSON encoding is noopBody bytes long.
func noopMessage(i int) *task.Message {
	const frame = len(`{"task":"noop","id":"000000000000","args":[""]}`)
	pad := bytes.Repeat([]byte{'x'}, noopBody-frame)
	return &task.Message{Name: "noop", ID: fmt.Sprintf("%012d", i), Args: fmt.Appendf(nil, `["%s"]`, pad)}
}

func noopMux(*job, *meter) *task.Mux {
	x := task.NewMux()
	x.Handle("noop", task.HandlerFunc(func(context.Context, *task.Message) error { return nil }))
	return x
}

const latencyTask = "magne_latency_bench"

// latencyMessage returns the message that the benchmark of the Python project magne publishes.
func latencyMessage(int) *task.Message {
	return &task.Message{Name: latencyTask, Args: json.RawMessage("[]")}
}

func latencyMux(j *job, m *meter) *task.Mux {
	next := drawer(j.N)
	h, err := builtin.Options{Float64: next}.New("latency_bench")
	if err != nil {
		panic(err) // cannot happen: this built-in task exists
	}
	x := task.NewMux()
	x.Use(m.watch)
	x.Handle(latencyTask, h)
	return x
}

// draws returns the n random numbers that decide how long each latency task sleeps. The sequence is
// the same for every system and run.
func draws(n int) []float64 {
	r := rand.New(rand.NewPCG(1, 2))
	u := make([]float64, n)
	for i := range u {
		u[i] = r.Float64()
	}
	return u
}

// drawer returns a function that yields the numbers of draws(n) and is safe for concurrent use. It
// wraps around after n calls, which redeliveries can cause.
func drawer(n int) func() float64 {
	u := draws(n)
	var next atomic.Int64
	return func() float64 { return u[int(next.Add(1)-1)%n] }
}

// idealLatency returns a lower bound on the duration of n latency tasks with at most high running
// concurrently.
func idealLatency(n, high int) time.Duration {
	var longest, sum time.Duration
	for _, u := range draws(n) {
		d := builtin.LatencyDuration(u)
		longest, sum = max(longest, d), sum+d
	}
	return max(longest, sum/time.Duration(high))
}

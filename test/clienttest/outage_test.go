package clienttest_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/Shopify/toxiproxy/v2"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/rs/zerolog"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/task"
)

// TestSendingDuringAnOutage checks that a job runs again if its task failed to send another job while
// the broker was away, even if it has no attempt left. One task of each language ends during the
// outage, and one after its message has been redelivered.
func TestSendingDuringAnOutage(t *testing.T) {
	t.Parallel()
	needModule(t, "pika")
	modules := amqplib(t)
	t.Run("embedded", func(t *testing.T) {
		b := instance.StartBroker(t)
		sendDuringOutage(t, modules, b.URL, func() { b.Stop() }, func() { b.Again(t) })
	})
	t.Run("RabbitMQ", func(t *testing.T) {
		address, err := url.Parse(testenv.RabbitMQ(t))
		if err != nil {
			t.Fatal(err)
		}
		proxy := toxiproxy.NewProxy(toxiproxy.NewServer(toxiproxy.NewMetricsContainer(nil), zerolog.Nop()), "broker", instance.FreeAddress(t), address.Host)
		up := func() {
			if err := proxy.Start(); err != nil {
				t.Fatal(err)
			}
		}
		up()
		t.Cleanup(proxy.Stop)
		address.Host = proxy.Listen
		sendDuringOutage(t, modules, address.String(), proxy.Stop, up)
	})
}

func sendDuringOutage(t *testing.T, modules, broker string, down, up func()) {
	r, name, dir := instance.Dial(t, broker), testenv.Name(t), steps(t.TempDir())
	children, languages := name+".children", []string{"python", "node", "go"}
	r.Declare(children, nil)
	env := fmt.Sprintf("{BROKER: %q, CHILDREN: %q, PYTHONPATH: %q, SDK: %q, NODE_PATH: %q}", broker, children, testenv.File(t, "sdk/python"), testenv.File(t, "sdk/node"), modules)
	pools := ""
	for language, command := range map[string]string{"python": python + ", -B, DIR/outage_worker.py", "node": "node, DIR/outage_worker.js"} {
		pools += fmt.Sprintf("%s: {mode: process, workers: 1, concurrency: 2, queue: %s, retry: {max_attempts: 1}, process: {command: [%s], cwd: %q, env: %s}}\n",
			language, name+language, strings.Replace(command, "DIR", testenv.File(t, "test/clienttest/testdata"), 1), dir, env)
	}
	a := instance.Start(t, instance.Setup{URL: broker, Pools: pools})
	startGoParent(t, broker, name+"go", children, dir)
	for _, language := range languages {
		for _, gate := range []string{"down", "up"} {
			body := fmt.Appendf(nil, `{"task":"parent","args":[%q]}`, language+"-"+gate)
			r.Publish(name+language, amqp091.Publishing{ContentType: "application/json", DeliveryMode: amqp091.Persistent, MessageId: gate, Body: body})
			dir.reached(t, language+"-"+gate+"-cut")
		}
	}

	down()
	dir.mark("cut")
	dir.mark("down")
	for _, language := range languages {
		dir.reached(t, language+"-down-down")
		dir.reached(t, language+"-up-up")
	}
	up()
	r = instance.Dial(t, broker)
	sent := func(n int) {
		testenv.Eventually(t, fmt.Sprint(n, " child jobs"), func() (bool, any) { return r.Ready(children) >= n, r.Ready(children) })
	}
	sent(len(languages))
	dir.mark("up")
	sent(2 * len(languages))
	for _, language := range languages {
		r.Holds(instance.Dead(name+language), 0)
	}
	a.Stop()
}

// startGoParent runs the task of testdata/outage_worker.py as a Go handler.
func startGoParent(t *testing.T, broker, queue, children string, dir steps) {
	var m *magne.Runtime
	started := make(chan struct{})
	parent := magne.Job[string]{Name: "parent", Queue: queue}.Do(func(ctx context.Context, name string) error {
		_, lastGate, _ := strings.Cut(name, "-")
		<-started
		dir.step(ctx, name, "cut")
		sending, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if dir.has(name + "-" + lastGate) { // the second run must not depend on the load
			sending = ctx
		}
		err := m.Send(sending, children, &task.Message{Name: "child"})
		if err != nil {
			dir.step(ctx, name, lastGate)
		}
		return err
	})
	o := magne.Options{URL: broker, Concurrency: 2, Logger: slog.New(slog.DiscardHandler), Configure: func(o *actors.Options) { o.Pools[0].Retry.MaxAttempts = 1 }}
	m, err := magne.Start(t.Context(), o, parent)
	if err != nil {
		t.Fatal(err)
	}
	close(started)
	t.Cleanup(func() { _ = m.Stop(t.Context()) }) // the context has ended, so it does not wait for tasks
}

// steps is a directory in which the test and the tasks create files to wait for each other.
type steps string

func (s steps) mark(name string) { _ = os.WriteFile(filepath.Join(string(s), name), nil, 0o600) } // a failure ends in a timeout

func (s steps) has(name string) bool {
	_, err := os.Stat(filepath.Join(string(s), name))
	return err == nil
}

func (s steps) reached(t *testing.T, name string) {
	t.Helper()
	testenv.Eventually(t, "the file "+name, func() bool { return s.has(name) })
}

// step reports that the named task has reached a gate, and waits until the gate is open.
func (s steps) step(ctx context.Context, name, gate string) {
	s.mark(name + "-" + gate)
	for !s.has(gate) && ctx.Err() == nil {
		<-time.After(testenv.PollInterval)
	}
}

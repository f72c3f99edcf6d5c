package clienttest_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/task"
)

const (
	refusedInPython = `import sys, unittest, magne_actors
url, exchange, want = sys.argv[1:]
jobs = magne_actors.Jobs(url, "full", exchange=exchange, timeout=60)
unittest.TestCase().assertRaisesRegex(getattr(magne_actors, want), "nack", jobs.send, "t")`
	refusedInNode = `const [url, exchange, name] = process.argv.slice(1)
const jobs = new (require(process.env.SDK).Jobs)(url, { queue: 'full', exchange, timeout: 60 })
require('node:assert').rejects(jobs.send('t'), { name, message: /nack/ }).then(() => jobs.close())`
)

func TestANackMeansUnsentOnlyIfTheJobIsInNoQueue(t *testing.T) {
	needModule(t, "pika")
	env := append(sdks(t), "NODE_PATH="+amqplib(t))
	instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) {
		bindFullAndOther(t, r)
		for _, exchange := range []string{"", "amq.fanout"} {
			want := "Unsent"
			if exchange != "" || strings.HasSuffix(t.Name(), "RabbitMQ") {
				want = "Unknown"
			}
			succeed(t, t.TempDir(), env, python, "-B", "-c", refusedInPython, r.URL, exchange, want)
			succeed(t, t.TempDir(), env, "node", "-e", refusedInNode, r.URL, exchange, want)
			if err := refusedInGo(t, r.URL, exchange); errors.Is(err, broker.ErrUnknown) != (want == "Unknown") {
				t.Errorf("exchange %q: got %v, want %s", exchange, err, want)
			}
		}
		r.Holds("other", 3)
	})
}

const (
	refusedRequestInPython = `import sys, unittest, magne_actors
jobs = magne_actors.Jobs(sys.argv[1], exchange="amq.fanout", timeout=60).options(wait=5)
unittest.TestCase().assertRaisesRegex(magne_actors.StoreUnavailable, "nack", jobs.status, "a")`
	refusedRequestInNode = `const jobs = new (require(process.env.SDK).Jobs)(process.argv[1], { exchange: 'amq.fanout', timeout: 60 })
const status = jobs.options({ wait: 5 }).status('a')
require('node:assert').rejects(status, { name: 'StoreUnavailable', message: /nack/ }).then(() => jobs.close())`
)

func TestARequestIsNotRepeatedAfterANack(t *testing.T) {
	needModule(t, "pika")
	t.Parallel()
	env := append(sdks(t), "NODE_PATH="+amqplib(t))
	r := instance.Dial(t, instance.StartBroker(t).URL)
	bindFullAndOther(t, r)
	succeed(t, t.TempDir(), env, python, "-B", "-c", refusedRequestInPython, r.URL)
	succeed(t, t.TempDir(), env, "node", "-e", refusedRequestInNode, r.URL)
	r.Holds("other", 2)
}

// bindFullAndOther binds the queue "full", which refuses every message, and the queue "other" to amq.fanout.
func bindFullAndOther(t *testing.T, r *instance.Queues) {
	t.Helper()
	r.Declare("full", amqp091.Table{"x-queue-type": "classic", "x-max-length": int32(0), "x-overflow": "reject-publish"})
	r.Declare("other", nil)
	if err := errors.Join(r.Ch.QueueBind("full", "", "amq.fanout", false, nil), r.Ch.QueueBind("other", "", "amq.fanout", false, nil)); err != nil {
		t.Fatal(err)
	}
}

// refusedInGo returns the error of a send that ends while it waits to try again after a refusal.
func refusedInGo(t *testing.T, url, exchange string) error {
	t.Helper()
	p, err := publisher.New(publisher.Options{Dialer: amqp.Dialer{URL: url}, MinBackoff: publisher.MaxDelay})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close(t.Context())
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	result := make(chan error, 1)
	go func() {
		result <- p.SendTo(ctx, broker.Queue{Name: "full", Exchange: exchange}, &task.Message{Name: "t"})
	}()
	testenv.Eventually(t, "the broker refuses the job", func() (bool, any) { return p.Stats().Refused > 0, p.Stats() })
	cancel()
	return <-result
}

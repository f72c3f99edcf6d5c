package clienttest_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestDelayQueuesOfClients: the clients declare and use the same delay queues as we do. Another
// argument would be refused, another binding would lose jobs.
func TestDelayQueuesOfClients(t *testing.T) {
	delays := []float64{0.001, 0.125, 0.126, 1.5, 2, 52.5, 3600, 86400.3, 366 * 86400}
	text, err := json.Marshal(delays)
	if err != nil {
		t.Fatal(err)
	}
	var routes []any
	for _, seconds := range delays {
		exchange, key := delayqueue.Route(time.Duration(seconds*float64(time.Second)), "a.queue")
		routes = append(routes, []any{exchange, key})
	}
	for name, command := range map[string][]string{
		"python": {testenv.Program(t, "python3"), "-B", "testdata/delay_queues.py"},
		"node":   {testenv.Program(t, "node"), "testdata/delay_queues.js"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, longest := range []time.Duration{1875 * time.Millisecond, 1876 * time.Millisecond, delayqueue.MaxDelay} {
				want, err := json.Marshal(map[string]any{"topology": lines(delayqueue.TopologyFor(longest)), "routes": routes, "exit": delayqueue.Exit("a.queue").Bindings[0].Key})
				if err != nil {
					t.Fatal(err)
				}
				got := script(t, sdks(t), append(command, fmt.Sprint(longest.Seconds()), string(text))...)
				sorted(got.(map[string]any)["topology"].([]any))
				if diff := gocmp.Diff(parse(t, string(want)), got); diff != "" {
					t.Errorf("the delay queues for %v differ (-ours +the client's):\n%s", longest, diff)
				}
			}
		})
	}
}

// lines are the parts of a topology as the clients print them.
func lines(top broker.Topology) []any {
	var all []any
	for _, x := range top.Exchanges {
		all = append(all, []any{"exchange", x.Name, x.Kind, x.Durable, arguments(x.Args)})
	}
	for _, q := range top.Queues {
		all = append(all, []any{"queue", q.Name, q.Durable, arguments(q.Args)})
	}
	for _, b := range top.Bindings {
		all = append(all, []any{"binding", b.Exchange, b.Key, cmp.Or(b.Queue, b.ToExchange)})
	}
	sorted(all)
	return all
}

func arguments(args map[string]any) map[string]any {
	if args == nil {
		return map[string]any{}
	}
	return args
}

func sorted(all []any) {
	slices.SortFunc(all, func(a, b any) int { return cmp.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
}

// TestPriorityOfDelayedJobs: the SDKs lower the priority of a delayed job on the brokers where it
// would hold up the other jobs in its delay queue, and nowhere else.
func TestPriorityOfDelayedJobs(t *testing.T) {
	needModule(t, "pika")
	env := append(sdks(t), "NODE_PATH="+amqplib(t))
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		a, err := amqp.Dialer{URL: r.URL}.Admin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer a.Close(t.Context())
		want := map[string]uint8{"now": 8, "later": 8, "low": 3}
		if product, version := a.Product(); product == "RabbitMQ" && regexp.MustCompile(`^4\.[0-2]\.`).MatchString(version) {
			want["later"] = 4
		}
		for language, command := range map[string][]string{"python": {python, "-B", "testdata/priority.py"}, "node": {"node", "testdata/priority.js"}} {
			queue := r.Name(language)
			r.Declare(queue, nil)
			script(t, env, append(command, r.URL, queue)...)
			r.Holds(queue, len(want))
			got := map[string]uint8{}
			for _, d := range r.Drain(queue) {
				got[d.MessageId] = d.Priority
			}
			if diff := gocmp.Diff(want, got); diff != "" {
				t.Errorf("%s: priorities (-want +got):\n%s", language, diff)
			}
		}
	})
}

func TestClientsDeclareOnlyTheDelayQueuesThatTheyNeed(t *testing.T) {
	t.Parallel()
	needModule(t, "pika")
	env := append(sdks(t), "NODE_PATH="+amqplib(t))
	node := testenv.SharedNode(t)
	for language, command := range map[string][]string{"python": {python, "-B", "testdata/queue_limit.py"}, "node": {"node", "testdata/queue_limit.js"}} {
		t.Run(language, func(t *testing.T) {
			vhost, url := node.VirtualHost(t)
			if _, err := node.Eval(t.Context(), fmt.Sprintf(`rabbit_vhost_limit:update_limit(<<%q>>, <<"max-queues">>, 42, <<"test">>)`, vhost)); err != nil {
				t.Fatal(err)
			}
			r := instance.Dial(t, url)
			r.Declare("work", nil)
			got := script(t, env, append(command, url, "work", "0.5", "3600", "2.5")...).([]any)
			if got[0] != "sent" || got[2] != "sent" {
				t.Errorf("got %q, want the short delays sent", got)
			}
			instance.Contains(t, got[1].(string), "was not sent", "magne.v1.delay.2.3", "is reached") // 8 of the 42 queues stay free
			r.Holds("work", 2)
		})
	}
}

func TestClientsUseAQueueOfUndeliveredJobsThatHasNoLimit(t *testing.T) {
	t.Parallel()
	needModule(t, "pika")
	env := append(sdks(t), "NODE_PATH="+amqplib(t))
	node := testenv.SharedNode(t)
	for language, command := range map[string][]string{"python": {python, "-B", "testdata/queue_limit.py"}, "node": {"node", "testdata/queue_limit.js"}} {
		t.Run(language, func(t *testing.T) {
			_, url := node.VirtualHost(t)
			r := instance.Dial(t, url)
			r.Declare("work", nil)
			r.Declare(delayqueue.UndeliveredQueue, map[string]any{"x-queue-type": "quorum"})
			if got := script(t, env, append(command, url, "work", "0.5")...).([]any); got[0] != "sent" {
				t.Errorf("got %q, want the job sent", got)
			}
			r.Holds("work", 1)
		})
	}
}

package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// failsTwice makes each event fail, wait on the broker, and fail again.
const failsTwice = "events: fail, tasks: {fail: {builtin: fail}}, retry: {max_attempts: 2, initial: 100ms, max: 100ms, hold: 0s, delay: durable}"

// declareShop declares another application's topology. Repeating it fails if any argument has changed.
func declareShop(t *testing.T, r *instance.Queues) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ch := r.Channel()
	check(ch.ExchangeDeclare("shop", "topic", false, false, false, false, nil))
	check(ch.ExchangeDeclare("failed", "fanout", true, false, false, false, nil))
	r.Declare("failed", nil)
	check(ch.QueueBind("failed", "", "failed", false, nil))
	check(ch.ExchangeDeclare("plain", "direct", true, false, false, false, nil)) // so that the queue looks like one of Celery
	r.Declare("audit", nil)
	r.Declare("plain", nil)
	r.Declare("arguments", amqp091.Table{"x-dead-letter-exchange": "failed", "x-max-priority": int32(5)})
	_, err := ch.QueueDeclare("transient", false, false, false, false, nil)
	check(err)
	for _, queue := range []string{"audit", "plain", "arguments", "transient"} {
		check(ch.QueueBind(queue, "order.*", "shop", false, nil))
	}
}

// failAnOrder publishes an event, and checks that it is retried and dead-lettered unseen by other subscribers.
func failAnOrder(t *testing.T, r *instance.Queues, a *instance.App, pools ...string) {
	t.Helper()
	if err := r.Ch.PublishWithContext(t.Context(), "shop", "order.paid", false, false, amqp091.Publishing{Body: []byte(`{"message":"no stock"}`)}); err != nil {
		t.Fatal(err)
	}
	for _, pool := range pools {
		a.Settled(pool, 2)
		r.Holds(instance.Dead(pool), 1)
	}
	r.Holds("audit", 1)
	r.Holds("failed", 0)
}

// commandWithFile runs a command on the configuration file of a, and returns its output.
func commandWithFile(t *testing.T, a *instance.App, code int, args ...string) string {
	t.Helper()
	got := instance.CommandIn(t, a.Dir, nil, nil, append(args, "-c", a.Config)...).Want(t, code)
	return got.Stdout
}

func TestTheAdviceForExistingQueuesWorks(t *testing.T) {
	instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) {
		declareShop(t, r)
		pools := []string{"plain", "arguments", "transient", "new"}
		a := instance.Launch(t, instance.Setup{URL: r.URL, Pools: fmt.Sprintf(`plain: {declare: create, %[1]s}
arguments: {declare: create, %[1]s}
transient: {declare: create, %[1]s}
new: {declare: create, exchange: {name: shop, type: topic, keys: [refund.*, order.paid]}, %[1]s}`, failsTwice)})
		advises := func(text string) {
			t.Helper()
			text = strings.Join(strings.Fields(text), " ")
			if strings.Contains(text, "exchange shop") || strings.Contains(text, `exchange "shop"`) || strings.Contains(text, "this exchange") {
				instance.Contains(t, text, "declare: passive", "topology apply")
			} else {
				instance.Contains(t, text, "declare: existing")
			}
			for _, wrong := range []string{"delete", "priorities", "Celery"} {
				if strings.Contains(text, wrong) {
					t.Errorf("got %q in %s", wrong, text)
				}
			}
		}
		for _, pool := range pools {
			a.UntilNode("router:"+pool, "refused", func(n *supervisor.Node) bool { return strings.Contains(n.LastError, "inequivalent") })
			advises(instance.CommandIn(t, a.Dir, nil, nil, "why", pool, "--socket", a.Socket).Stdout)
		}
		advises(instance.CommandIn(t, a.Dir, nil, nil, "status", "--socket", a.Socket).Stdout)
		for _, f := range instance.Decode[diagnosis](t, commandWithFile(t, a, 1, "doctor", "-o", "json")).Findings {
			if f.Severity == "error" {
				advises(f.Do)
			}
		}

		for _, mode := range []string{"existing", "existing", "existing", "passive"} { // in the order of pools
			a.Rewrite("declare: create", "declare: "+mode)
		}
		commandWithFile(t, a, 0, "topology", "apply", "--max-delay", "1s", "new")
		a.Look(0, "reload")
		a.Healthy()
		failAnOrder(t, r, a, pools...)
		d := instance.Decode[diagnosis](t, commandWithFile(t, a, 0, "doctor", "-o", "json"))
		d.says(t, "warning", "dead_letter_exchange", `queue arguments has the dead-letter exchange "failed"`)
		d.says(t, "warning", "not_durable", "exchange shop")
		d.says(t, "warning", "not_durable", "queue transient")
		a.Stop()
		declareShop(t, r)
	})
}

// existingQueueWithPolicy consumes a queue in a virtual host that has a dead-letter policy for all queues.
func existingQueueWithPolicy(t *testing.T, node *testenv.Node) {
	t.Helper()
	name, address := vhost(t, node)
	r := instance.Dial(t, address)
	declareShop(t, r)
	eval(t, node, fmt.Sprintf(`rabbit_policy:set(<<%q>>, <<"dlx">>, <<".*">>,
		[{<<"dead-letter-exchange">>, <<"failed">>}, {<<"dead-letter-routing-key">>, <<"dead">>}], 1, <<"queues">>, <<"test">>).`, name))
	a := instance.Launch(t, instance.Setup{URL: address, Pools: "plain: {declare: passive, queue_arguments: {x-queue-type: classic}, exchange: {name: shop, type: topic, keys: [refund.*]}, " + failsTwice + "}"})
	a.Says("run `magne-actors topology apply`")
	commandWithFile(t, a, 0, "topology", "apply", "--max-delay", "1s", "--management", node.Management)
	a.Healthy()
	failAnOrder(t, r, a, "plain")
	d := instance.Decode[diagnosis](t, commandWithFile(t, a, 0, "doctor", "-o", "json", "--management", node.Management))
	d.says(t, "warning", "dead_letter_exchange", `by the policy "dlx"`)
	if slices.ContainsFunc(d.Findings, func(f finding) bool { return f.Check == "queue_type" }) {
		t.Error("got a warning about a classic queue that the pool asks for")
	}
	d.says(t, "warning", "bindings", `exchange shop with key "order.*"`)
	a.Stop()

	var keys []string
	all := commandWithFile(t, a, 0, "topology", "show", "--all", "-o", "json", "--management", node.Management)
	for _, o := range instance.Decode[[]struct{ Name, Exchange, Key string }](t, all) {
		if o.Exchange == "shop" {
			keys = append(keys, o.Name+" "+o.Key)
		}
	}
	slices.Sort(keys)
	if diff := cmp.Diff([]string{"arguments order.*", "audit order.*", "plain order.*", "plain refund.*", "transient order.*"}, keys); diff != "" {
		t.Errorf("bindings (-want +got):\n%s", diff)
	}
}

func TestAPoolCanDeclareAClassicQueue(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		queue := r.Name("")
		a := instance.Start(t, instance.Setup{URL: r.URL, Pools: "p: {queue: " + queue + ", queue_arguments: {x-queue-type: classic}, " + failsTwice + "}"})
		r.Task(queue, "fail", 1)
		r.Holds(instance.Dead(queue), 1)
		a.Stop()
	})
}

func TestWorkerRestartAcceptsAOneshotPool(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), "program")
	install := func() {
		if err := os.Symlink("/bin/cat", program); err != nil {
			t.Fatal(err)
		}
	}
	install()
	a := instance.Start(t, instance.Setup{Pools: fmt.Sprintf("p: {mode: oneshot, workers: 1, intensity: 1, on_exhausted: park, process: {command: [%q]}}", program)})
	instance.Contains(t, a.Look(0, "worker", "restart", "p"), "the next job runs the current code")
	a.Look(0, "worker", "restart")

	if err := os.Remove(program); err != nil {
		t.Fatal(err)
	}
	commandWithFile(t, a, 0, "publish", "--queue", "p", "job")
	a.UntilNode("pool:p", "parked", func(n *supervisor.Node) bool { return n.Parked })
	install()
	a.Look(0, "worker", "restart", "p")
	a.Healthy()
	a.Stop()
}

func TestAReplayOfEventsStopsAtTheLengthLimitOfTheirQueue(t *testing.T) {
	instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) {
		r.Declare("billing", amqp091.Table{"x-max-length": int32(3), "x-message-ttl": int32(3_600_000), "x-dead-letter-exchange": "none"})
		a := instance.Launch(t, instance.Setup{URL: r.URL, Pools: "billing: {queue: misspelt, declare: passive, events: fail, tasks: {fail: {builtin: fail}}, retry: {max_attempts: 1}}"})
		a.Listening()
		refused := instance.CommandIn(t, a.Dir, nil, nil, "topology", "apply", "-c", a.Config).Want(t, 1)
		instance.Contains(t, refused.Stderr, `"misspelt"`, "does not exist")
		a.Rewrite("misspelt", "billing")
		commandWithFile(t, a, 0, "topology", "apply", "--max-delay", "1s")
		a.Look(0, "reload")
		event := amqp091.Publishing{Body: []byte(`{}`)}
		for i := range 5 {
			r.Publish("billing", event)
			r.Holds(instance.Dead("billing"), i+1)
		}
		a.Stop()

		r.Publish("billing", event)
		r.Holds("billing", 1)
		refused = instance.CommandIn(t, a.Dir, nil, nil, "dlq", "replay", "billing", "--all", "-c", a.Config).Want(t, 1)
		instance.Contains(t, refused.Stderr, "3 messages refused", "length limit")
		r.Holds(instance.Dead("billing"), 3)
		r.Take("billing", 3)
		commandWithFile(t, a, 0, "dlq", "replay", "billing", "--all")
		r.Holds("billing", 3)
	})
}

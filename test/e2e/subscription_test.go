package e2e_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

const sleepingWorker = `import json, os, time
from magne_actors import Worker
worker = Worker(concurrency=4)
worker.add(lambda seconds: time.sleep(seconds), "sleep", **json.loads(os.environ["POLICY"]))
worker.run()`

// sleepers returns a pool whose events are the seconds for which their task sleeps.
func sleepers(t *testing.T, queue, keys, policy string) string {
	t.Helper()
	return fmt.Sprintf("p: {queue: %s, events: sleep, mode: process, %s, process: {command: [%q, -c, %q], env: {PYTHONPATH: %q, POLICY: %q}}}",
		queue, keys, testenv.Program(t, "python3"), sleepingWorker, testenv.File(t, "sdk/python"), policy)
}

// publishWaves publishes empty events and slow ones in turn, and returns how many.
func publishWaves(t *testing.T, r *instance.Queues, queue string) (n int) {
	t.Helper()
	for range 2 {
		for i := range 640 {
			seconds := strconv.FormatFloat(0.15*float64(i/600), 'f', -1, 64)
			if err := r.Ch.PublishWithContext(t.Context(), "", queue, false, false, amqp091.Publishing{Body: []byte(seconds)}); err != nil {
				t.Fatal(err)
			}
			n++
		}
	}
	return n
}

func subscribedOnce(t *testing.T, a *instance.App) {
	t.Helper()
	if got := strings.Count(a.Stderr.String(), `"msg":"consuming"`); got != 1 {
		t.Errorf("got %d subscriptions, want 1", got)
	}
}

func TestAHealthyPoolLosesNoEventToADeliveryLimit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ keys, policy string }{
		"fixed size":     {"workers: 1", "{}"},
		"autoscaling":    {"size: {mode: dynamic, min: 1, max: 3, idle_ttl: 1s}", "{}"},
		"a task's limit": {"workers: 1", `{"rate_limit": "2000/s"}`},
		"recycling":      {"workers: 1, recycle: {max_tasks: 300}", "{}"},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "a task's limit" {
				testenv.Extended(t)
			}
			_, address := testenv.SharedNode(t).VirtualHost(t)
			r := instance.Dial(t, address)
			r.Declare("work", amqp091.Table{"x-queue-type": "quorum", "x-delivery-limit": int32(1)})
			events := publishWaves(t, r, "work")
			a := instance.Start(t, instance.Setup{URL: address, HTTP: true, Pools: sleepers(t, "work", "declare: existing, "+c.keys, c.policy)})
			var metrics string
			testenv.Eventually(t, "all events have succeeded", func() (bool, any) {
				_, metrics = a.Get("/metrics")
				return strings.Contains(metrics, fmt.Sprintf("verdict=\"acked\"} %d\n", events)), metrics
			})
			instance.Contains(t, metrics, "verdict=\"requeued\"} 0\n")
			a.Stop()
			subscribedOnce(t, a)
		})
	}
}

func TestTheStandbyOfASingleActiveConsumerRunsNothing(t *testing.T) {
	t.Parallel()
	for name, keys := range map[string]string{"existing": "declare: existing", "declared": "queue_arguments: {x-single-active-consumer: true}"} {
		t.Run(name, func(t *testing.T) {
			_, address := testenv.SharedNode(t).VirtualHost(t)
			r := instance.Dial(t, address)
			if name == "existing" {
				testenv.Extended(t)
				r.Declare("work", amqp091.Table{"x-single-active-consumer": true})
			}
			s := instance.Setup{URL: address, Pools: sleepers(t, "work", "workers: 1, "+keys, "{}")}
			active := instance.Start(t, s)
			standby := instance.Start(t, s)
			events := publishWaves(t, r, "work")
			active.Settled("p", events)

			for range 30 {
				r.Publish("work", amqp091.Publishing{Body: []byte("600")})
			}
			testenv.Eventually(t, "the standby says so", func() (bool, any) {
				out := strings.Join(strings.Fields(standby.Look(0, "status")), " ")
				return strings.Contains(out, "standby of a single active consumer"), out
			})
			standby.Settled("p", 0)
			subscribedOnce(t, active)
			subscribedOnce(t, standby)
			active.Kill()
			standby.UntilNode("router:p", "active", func(n *supervisor.Node) bool { return instance.Number(n.InFlight) > 0 })
			standby.Kill()
		})
	}
}

func TestPausesLoseNoPrefetchedEventToAnUnknownDeliveryLimit(t *testing.T) {
	instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) {
		r.Declare("work", amqp091.Table{"x-queue-type": "quorum", "x-delivery-limit": int32(1)})
		const events = 4
		for i := range events {
			r.Publish("work", amqp091.Publishing{Body: []byte(strconv.Itoa(i))})
		}
		e := instance.NewEndpoint(t)
		e.Hold()
		a := instance.Start(t, instance.Setup{URL: r.URL, Pools: instance.Hook("work", e.URL, "declare: existing\nevents: hook\nworkers: 2")})
		e.HasBegun(t, 2)
		for range 4 {
			a.UntilNode("router:p", "full", func(n *supervisor.Node) bool { return instance.Number(n.InFlight) == events })
			a.Look(0, "pause", "p")
			r.Holds("work", 2)
			a.Look(0, "resume", "p")
		}
		e.Release()
		e.HasDone(t, events)
		a.Stop()
	})
}

func TestEventsThatWaitBehindLongJobsSurviveADeliveryLimit(t *testing.T) {
	t.Parallel()
	_, address := testenv.SharedNode(t).VirtualHost(t)
	r := instance.Dial(t, address)
	r.Declare("work", amqp091.Table{"x-queue-type": "quorum", "x-delivery-limit": int32(1)})
	const events = 4
	for i := range events {
		r.Publish("work", amqp091.Publishing{Body: []byte(strconv.Itoa(i))})
	}
	e := instance.NewEndpoint(t)
	e.Hold()
	pools := instance.Hook("work", e.URL, "declare: existing\nevents: hook\nworkers: 2")
	a := instance.Start(t, instance.Setup{URL: r.URL, Pools: pools, Env: []string{"MAGNE_BROKER_ACK_TIMEOUT=6s"}})
	testenv.Eventually(t, "the waiting events have returned four times", func() (bool, any) {
		log := a.Stderr.String()
		return strings.Count(log, `"msg":"consuming"`) > 4, log
	})
	e.Release()
	e.HasDone(t, events)
	a.Stop()
	for key, runs := range e.BegunRuns() {
		if runs != 1 {
			t.Errorf("got %d runs of the event %s, want 1", runs, key)
		}
	}
}

func TestTheLogNamesTheDeadLetterOfAnEvent(t *testing.T) {
	instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) {
		a := instance.Start(t, instance.Setup{URL: r.URL, Pools: sleepers(t, "work", "workers: 1, retry: {max_attempts: 2, initial: 10ms}", "{}")})
		r.Publish("work", amqp091.Publishing{Body: []byte("-1"), Headers: amqp091.Table{"tenant": "acme"}})
		r.Holds("magne.v1.dead.work", 1)
		a.Says(`"dead_letter_id":"sha:`)
		_, id, _ := strings.Cut(a.Stderr.String(), `"dead_letter_id":"`)
		id, _, _ = strings.Cut(id, `"`)
		instance.Contains(t, a.Look(0, "dlq", "show", "p", "-o", "json"), id)
		a.Stop()
	})
}

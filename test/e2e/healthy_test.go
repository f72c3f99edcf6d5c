package e2e_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// watchful lowers the limit for hanging tasks, so that a task of 15 s counts as long.
var watchful = instance.Setup{Env: []string{"MAGNE_CONTROL_STUCK_AFTER=5s"}}

// staysHealthy checks the instance several times a second for the duration d.
func (s *scene) staysHealthy(d time.Duration) {
	s.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); <-time.After(300 * time.Millisecond) {
		if code, body := s.Get("/readyz"); code != 200 {
			s.t.Fatalf("got %d from /readyz: %s", code, body)
		}
	}
	if log := s.Stderr.String(); strings.Contains(log, "warning raised") { // each check logs its new warnings
		s.t.Fatalf("got a warning:\n%s", log)
	}
}

// longAndShort occupies both workers with a long task after some short ones, while more are waiting.
func longAndShort(options, task string) func(*scene) {
	return func(s *scene) {
		s.run(watchful, options)
		s.send(5, "quick")
		s.Settled("work", 5)
		s.send(2, task, "15")
		s.send(5, "quick")
		s.staysHealthy(14 * time.Second)
		s.Settled("work", 12)
	}
}

var healthyWorkloads = map[string]func(*scene){
	"long tasks report progress":        longAndShort("timeout: 0s", "export"),
	"long tasks are within their limit": longAndShort("timeout: 1h", "nap"),
	"a rate limiter": func(s *scene) {
		s.run(watchful, "retry: {max_snoozes: 10000}")
		s.send(40, "limited", filepath.Join(s.t.TempDir(), "lock"))
		s.staysHealthy(14 * time.Second)
	},
	"child jobs reach their queue": func(s *scene) {
		s.run(instance.Setup{}, "timeout: 1h")
		s.send(4, "forward", "work")
		s.attempted("quick", "succeeded", 4)
		s.staysHealthy(time.Second)
	},
	"the code raises the body limit": func(s *scene) {
		s.runProgramWithLargeJobs()
		s.staysHealthy(2 * time.Second)
	},
	"a debounced task": func(s *scene) {
		s.run(watchful, "timeout: 0s")
		for range 7 {
			s.send(2, "debounced")
			s.staysHealthy(2 * time.Second)
		}
	},
	"one bad job, snoozes and cancellations": func(s *scene) {
		s.run(instance.Setup{}, "retry: {max_attempts: 5, initial: 10ms}")
		s.send(20, "quick")
		s.send(1, "call_service")
		s.attempted("quick", "succeeded", 20)
		s.attempted("call_service", "failed", 5)
		s.send(1, "quick")
		s.send(3, "later")
		for _, id := range []string{"nap-1", "nap-2", "nap-3"} {
			s.Look(0, "publish", "--id", id, "nap", "600")
			testenv.Eventually(s.t, "the job runs", func() (bool, any) {
				running := s.Look(0, "tasks")
				return strings.Contains(running, id), running
			})
			s.Look(0, "cancel", id)
		}
		s.attempted("nap", "other", 3)
		s.staysHealthy(32 * time.Second)
	},
	"a rolling deployment": func(s *scene) {
		setup := instance.Setup{URL: instance.StartBroker(s.t).URL, Top: "throttles: {api: {rate: 10/s}}"}
		s.run(setup, "throttle: api")
		s.send(1000, "quick")
		s.staysHealthy(2 * time.Second)
		next := &scene{t: s.t, web: instance.FreeAddress(s.t), queue: s.queue}
		next.run(setup, "throttle: api")
		s.staysHealthy(2 * time.Second)
		s.Stop()
		next.staysHealthy(10 * time.Second)
	},
	// Package probe tests longer idle times on a simulated clock.
	"an idle night with a dead letter and a job for tomorrow": func(s *scene) {
		s.run(watchful, "retry: {max_attempts: 1}")
		s.send(1, "call_service")
		s.send(1, "--in", "24h", "quick")
		s.staysHealthy(42 * time.Second)
		instance.Contains(s.t, s.Look(0, "status", "--strict"), "HEALTHY")
	},
}

// TestHealthyWorkloads is the opposite of TestIncidents: none of its workloads may raise a warning.
// They run at the same time, because they mostly wait.
func TestHealthyWorkloads(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var wg sync.WaitGroup
	for name, run := range healthyWorkloads {
		wg.Go(func() {
			t.Run(name, func(t *testing.T) { run(&scene{t: t, web: instance.FreeAddress(t), queue: "work"}) })
		})
	}
	wg.Wait()
}

// TestProbeOnRabbitMQ has a node of its own, because its faults affect all clients.
func TestProbeOnRabbitMQ(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	node := testenv.Private(t, testenv.Options{})
	r := instance.Dial(t, node.URL)
	r.Declare("bulk", map[string]any{"x-max-length": int32(1), "x-overflow": "reject-publish"})
	s := &scene{t: t, web: instance.FreeAddress(t), queue: "work"}
	setup := instance.Setup{URL: node.URL, Pools: "work: {tasks: {quick: {builtin: echo}}}"}
	config := setup.Write(t).Config
	instance.Command(t, nil, "topology", "apply", "--delays", "--timeout", "5m", "-c", config).Want(t, 0)
	instance.Contains(t, instance.Command(t, nil, "doctor", "--verbose", "-c", config).Want(t, 0).Stdout, "have come back from the delay queues")

	// Jobs for a full queue block the delay queue of 2 s.
	if err := r.Ch.QueueBind("bulk", "*.*.*.*.*.*.*.bulk", "magne.v1.deliver", false, nil); err != nil {
		t.Fatal(err)
	}
	for i := range 50 {
		if err := r.Ch.Publish("magne.v1.delay.1", "0.0.0.0.0.1.0.bulk", false, false, amqp091.Publishing{Body: fmt.Append(nil, i)}); err != nil {
			t.Fatal(err)
		}
	}
	s.launch(setup, "tasks: {quick: {builtin: echo}}")
	s.reported(incident{kind: "delays_late", says: []string{"1 delay queue: magne.v1.delay.1.1."}})
	instance.Contains(t, instance.Command(t, nil, "doctor", "-c", config).Want(t, 1).Stdout, "magne.v1.delay.1.1", "A queue that is full")

	instance.Alarm(t, node, true)
	s.reported(incident{kind: "publishing_failing", says: []string{"low on memory"}})
	instance.Alarm(t, node, false)
	s.Says(`"warning cleared","kind":"publishing_failing"`)
	s.send(1, "quick")
	s.Settled("work", 1)
	r.Holds("magne.v1.dead.magne.v1.deliver", 0)
}

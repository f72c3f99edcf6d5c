package e2e_test

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// TestBrokerDies: an instance outlives its broker, comes up without one, and can
// be stopped while there is none.
func TestBrokerDies(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	node := testenv.Private(t, testenv.Options{})
	e := instance.NewEndpoint(t)
	queue := testenv.Name(t)
	s := instance.Setup{URL: node.URL, Pools: instance.Hook(queue, e.URL, "workers: 2\nslots: 20\nwatermarks: {high: 60}")}
	a := instance.Start(t, s)

	// In good order first: RabbitMQ may lose a quorum queue whose node is killed in
	// the first second of the queue's life (rabbitmq-server issue 10070).
	for round, stop := range []struct {
		name string
		away func(testing.TB, *testenv.Node)
	}{{"restarted", func(testing.TB, *testenv.Node) {}}, {"killed", instance.KillNode}} {
		t.Run(stop.name+" while tasks run", func(t *testing.T) {
			first := 1000 + 200*round
			e.Hold()
			instance.PublishNumbers(t, a, "hook", first, 200)
			e.HasBegun(t, 200*round+40)
			stop.away(t, node)
			if stop.name == "killed" {
				a.Until("connecting", instance.Broken)
				a.Look(1, "tree")
				e.Release() // the tasks end while the broker is down
				a.Empty("p")
			}
			instance.RestartNode(t, node)
			e.Release()
			a.Until("connected", instance.Connected)
			e.HasDone(t, 200*(round+1))
			a.Empty("p")
			if root, _ := a.Tree(); instance.Number(instance.Find(root, "broker").Restarts) != 0 || instance.Number(root.Restarts) != 0 {
				t.Error("a lost connection counted as a crash")
			}
			instance.Dial(t, node.URL).Holds(queue, 0)
		})
	}

	t.Run("stopped while it is away", func(t *testing.T) {
		e.Hold()
		instance.PublishNumbers(t, a, "hook", 2000, 40)
		e.HasBegun(t, 440)
		instance.KillNode(t, node)
		a.Until("connecting", instance.Broken)
		a.Signal(syscall.SIGTERM)
		a.Says("graceful shutdown")
		e.Release()
		if code := a.Wait(); code != 0 {
			t.Errorf("exit code: got %d, want 0", code)
		}
	})

	t.Run("absent at the start", func(t *testing.T) {
		a.Again(t, s)
		a.Until("connecting", instance.Broken)
		instance.RestartNode(t, node)
		a.Until("connected", instance.Connected)
		// What was unsettled when the broker died comes again.
		testenv.Eventually(t, "the 40 tasks done again", func() (bool, any) {
			n := 0
			for key, runs := range e.BegunRuns() {
				if key >= "2000" && runs >= 2 {
					n++
				}
			}
			return n == 40, n
		})
		a.Empty("p")
		a.Stop()
	})
}

// TestQueueDeleted: the broker cancels the consumer, and the pool consumes again. The test has its own
// node, because deleting a new quorum queue can break a node; see instance.Queues.RemoveAtEnd.
func TestQueueDeleted(t *testing.T) {
	t.Parallel()
	node := testenv.Private(t, testenv.Options{})
	for _, codec := range []string{"json", "magne"} {
		t.Run(codec, func(t *testing.T) {
			r := instance.Dial(t, node.URL)
			queue, e := r.Name(""), instance.NewEndpoint(t)
			a := instance.Start(t, instance.Setup{URL: r.URL, Pools: instance.Hook(queue, e.URL, "slots: 10\ncodec: "+codec)})
			e.Hold()
			instance.PublishNumbers(t, a, "hook", 0, 3)
			e.HasBegun(t, 3)
			for round := range 3 {
				if _, err := r.Channel().QueueDelete(queue, false, false, false); err != nil {
					t.Fatal(err)
				}
				testenv.Eventually(t, "the queue is there again, with a consumer", func() (bool, any) {
					ch := r.Channel()
					defer ch.Close()
					q, err := ch.QueueDeclarePassive(queue, false, false, false, false, nil)
					return err == nil && q.Consumers > 0, err
				})
				a.Healthy()
				instance.PublishNumbers(t, a, "hook", 10*(round+1), 1)
				e.HasBegun(t, 3+round+1)
			}
			e.Release()
			e.HasDone(t, 6)
			a.Empty("p")
			a.Stop()
		})
	}
}

// TestOtherArguments: a queue that exists with other arguments fails its pool,
// with the reason, and no other.
func TestOtherArguments(t *testing.T) {
	r, queue := instance.Begin(t)
	missing, good := r.Name(".missing"), r.Name(".good")
	r.Declare(queue, nil) // not a quorum queue
	a := instance.Launch(t, instance.Setup{URL: r.URL, Pools: fmt.Sprintf(`differs: {queue: %s, tasks: {hello: {builtin: echo}}}
missing: {queue: %s, declare: match, tasks: {hello: {builtin: echo}}}
good: {queue: %s, tasks: {hello: {builtin: echo}}}
`, queue, missing, good)})
	failed := func(id, reason string) func(*supervisor.Node, int) bool {
		return func(root *supervisor.Node, code int) bool {
			n := instance.Find(root, id)
			return code == 2 && n.State == "failed" && strings.Contains(n.LastError, reason)
		}
	}
	a.Until("differs has failed", failed("router:differs", "PRECONDITION_FAILED"))
	a.Until("missing has failed", failed("router:missing", "NOT_FOUND"))
	a.Until("good consumes", func(root *supervisor.Node, _ int) bool {
		return instance.Find(root, "router:good").State == "consuming"
	})
	r.Task(good, "hello", 1)
	a.Settled("good", 1)
	r.Task(queue, "hello", 1)
	if n := r.Ready(queue); n != 1 {
		t.Errorf("in the queue that differs: got %d messages, want 1", n)
	}

	// Once the reason is gone, so is the failure.
	if _, err := r.Channel().QueueDelete(queue, false, false, false); err != nil {
		t.Fatal(err)
	}
	a.UntilNode("router:differs", "consuming", func(n *supervisor.Node) bool { return n.State == "consuming" && n.LastError == "" })
	a.Stop()
}

// A denied login at the start is reported and not retried.
func TestDenied(t *testing.T) {
	r, queue := instance.Begin(t)
	pools := fmt.Sprintf("p: {queue: %s, tasks: {hello: {builtin: echo}}}", queue)
	for name, url := range map[string]string{
		"password": instance.WrongPassword(t, r.URL, "nonsense"),
		"vhost":    strings.TrimSuffix(r.URL, "/") + "/no-such-vhost",
	} {
		a := instance.Launch(t, instance.Setup{URL: url, Pools: pools})
		if code := a.Wait(); code != 3 {
			t.Errorf("%s: exit code: got %d, want 3", name, code)
		}
		said := a.Stderr.String()
		if !strings.Contains(said, "access refused by the broker") || !strings.Contains(said, "check user, password and virtual host") {
			t.Errorf("%s: stderr: %s", name, a.Stderr.Tail())
		}
		if strings.Contains(said, "nonsense") {
			t.Errorf("%s: the password is on stderr", name)
		}
	}
}

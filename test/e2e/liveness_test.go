package e2e_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// RabbitMQ closes the channel of a delivery that is not settled in time. The instance warns before that, and
// no other job runs again.
func TestAckTimeout(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	node := testenv.Private(t, testenv.Options{Config: "consumer_timeout = 20000"})
	if _, err := node.Ctl(t.Context(), "eval", "application:set_env(rabbit, channel_tick_interval, 500)."); err != nil {
		t.Fatal(err)
	}
	r, e, queue := instance.Dial(t, node.URL), instance.NewEndpoint(t), testenv.Name(t)
	slow, quick := make(chan struct{}), make(chan struct{})
	e.Answer = func(_ http.ResponseWriter, r *instance.Request) {
		if r.Key() == `"slow"` {
			<-slow
		} else {
			<-quick
		}
	}
	a := instance.Start(t, instance.Setup{URL: node.URL, Pools: instance.Hook(queue, e.URL, "slots: 20"), Env: []string{"MAGNE_BROKER_ACK_TIMEOUT=20s"}})
	r.Task(queue, "hook", `"slow"`)
	var tag string
	a.UntilNode("router:p", "a consumer that is kept apart", func(n *supervisor.Node) bool {
		tag = n.Consumer.Tag
		return n.Consumer.Isolated == 1 && n.Consumer.Old == 1 && n.State == "consuming"
	})
	why := instance.Command(t, nil, "why", "router:p", "--socket", a.Socket).Want(t, 0).Stdout
	if !strings.Contains(why, "1 delivery has been unsettled for more than half of the broker's ack timeout") || !strings.Contains(why, tag) {
		t.Errorf("why says:\n%s", why)
	}
	for i := range 10 {
		r.Task(queue, "hook", i)
	}
	e.HasBegun(t, 11)
	// The other jobs reach the ack timeout 10 s after the slow one. Polling with a command can take longer than that.
	testenv.Eventually(t, "the broker closes the channel of the slow one", func() (bool, any) {
		events, err := control.Client{Socket: a.Socket}.Events(t.Context(), 0)
		return slices.ContainsFunc(events, func(e control.Event) bool { return e.Type == "ack_timeout" }), fmt.Sprint(events, err)
	})
	close(quick)
	instance.Contains(t, a.Look(0, "events", "router:p"), "task_old", "isolated", "ack_timeout")
	e.HasDone(t, 10)
	a.UntilNode("router:p", "its consumer as before", func(n *supervisor.Node) bool { return n.State == "consuming" })
	for key, runs := range e.BegunRuns() {
		if key != `"slow"` && runs != 1 {
			t.Errorf("%s ran %d times", key, runs)
		}
	}
	close(slow)
	instance.AllAcked(t, node, queue)
	a.Empty("p")
	a.Stop()
}

// TestSeveralBrokers: one that is down is passed over by the instance and by the
// commands, and the tree says which one it is.
func TestSeveralBrokers(t *testing.T) {
	r, queue := instance.Begin(t)
	away := "amqp://guest:hunter2@" + instance.FreeAddress(t) + "/"
	env := []string{"MAGNE_BROKER_URLS=[" + away + ", " + away + "]"}
	a := instance.Start(t, instance.Setup{URL: r.URL, Pools: fmt.Sprintf("p: {queue: %s, tasks: {hello: {builtin: echo}}}\n", queue), Env: env})
	root, _ := a.Tree()
	if b := instance.Find(root, "broker"); !strings.HasPrefix(b.Detail, "amqp://127.0.0.1:") || !strings.Contains(r.URL, strings.TrimPrefix(b.Detail, "amqp://")) {
		t.Errorf("the tree says %q, want the address of %s without a user", b.Detail, r.URL)
	}
	for range 5 {
		instance.CommandIn(t, a.Dir, env, nil, "publish", "-c", a.Config, "--queue", queue, "hello").Want(t, 0)
	}
	instance.CommandIn(t, a.Dir, env, nil, "queue", "list", "-c", a.Config).Want(t, 0)
	a.Settled("p", 5)
	a.Stop()
	if log := a.Stderr.String(); strings.Contains(log, "hunter2") {
		t.Errorf("the log has a password:\n%s", log)
	}
}

// A paused pool is healthy, but status still mentions it.
func TestStatusNamesWhatIsPaused(t *testing.T) {
	r, queue := instance.Begin(t)
	a := instance.Start(t, instance.Setup{URL: r.URL, Pools: fmt.Sprintf("p: {queue: %s, tasks: {hello: {builtin: echo}}}\n", queue)})
	instance.Command(t, nil, "pause", "p", "--socket", a.Socket).Want(t, 0)
	out := instance.Command(t, nil, "status", "--socket", a.Socket).Want(t, 0).Stdout
	for _, want := range []string{"HEALTHY, 1 pool paused", "p is not consuming", "magne-actors resume p"} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in:\n%s", want, out)
		}
	}
	instance.Command(t, nil, "resume", "p", "--socket", a.Socket).Want(t, 0)
	a.Healthy()
	if out := instance.Command(t, nil, "status", "--socket", a.Socket).Want(t, 0).Stdout; strings.Contains(out, "suspended") {
		t.Errorf("after resume:\n%s", out)
	}
	a.Stop()
}

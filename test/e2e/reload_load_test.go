package e2e_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// feed publishes numbered tasks at a steady rate to some queues in turn, until it is
// stopped.
type feed struct {
	stop chan struct{}
	done chan struct{} // closed when all that was published is confirmed
	sent int           // to each queue; read it after done
	err  error
}

// feedEach is how often a feed sends, and feedSize how many to each queue then:
// 1,000 a second to two queues.
const (
	feedEach = 10 * time.Millisecond
	feedSize = 5
)

func feedTo(r *instance.Queues, queues ...string) *feed {
	r.T.Helper()
	ch := r.Channel()
	if err := ch.Confirm(false); err != nil {
		r.T.Fatal(err)
	}
	f := &feed{stop: make(chan struct{}), done: make(chan struct{})}
	go func() {
		defer close(f.done)
		tick := time.NewTicker(feedEach)
		defer tick.Stop()
		var confirms []*amqp091.DeferredConfirmation
		for f.err == nil {
			select {
			case <-f.stop:
				f.err = confirmed(confirms)
				return
			case <-tick.C:
			}
			for range feedSize {
				for _, queue := range queues {
					c, err := ch.PublishWithDeferredConfirm("", queue, true, false, amqp091.Publishing{
						ContentType: "application/json", DeliveryMode: amqp091.Persistent,
						Body: fmt.Appendf(nil, `{"task":"hook","args":[%d]}`, f.sent),
					})
					confirms, f.err = append(confirms, c), err
				}
				f.sent++
			}
		}
	}()
	return f
}

func confirmed(all []*amqp091.DeferredConfirmation) error {
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Timeout)
	defer cancel()
	for _, c := range all {
		if ok, err := c.WaitContext(ctx); err != nil || !ok {
			return fmt.Errorf("a message was not confirmed: %w", err)
		}
	}
	return nil
}

// end stops the feed and returns how many each queue was sent.
func (f *feed) end(t *testing.T) int {
	t.Helper()
	close(f.stop)
	<-f.done
	if f.err != nil {
		t.Fatal(f.err)
	}
	return f.sent
}

// incarnations returns values that change when a node below id is restarted.
func incarnations(root *supervisor.Node, id string) map[string]string {
	all := map[string]string{}
	var walk func(n *supervisor.Node)
	walk = func(n *supervisor.Node) {
		pid, generation := 0, n.Generation
		if n.PID != nil {
			pid = *n.PID
		}
		since := ""
		if n.Kind != "router" { // whose state is also that of its consumer
			since = fmt.Sprint(n.Since)
		}
		all[n.ID] = fmt.Sprintf("restarts %d, generation %d, pid %d, since %s", instance.Number(n.Restarts), generation, pid, since)
		for _, c := range n.Children {
			walk(c)
		}
	}
	walk(instance.Find(root, id))
	return all
}

// A pool that a reload changes loses no job. The other pools keep their actors and processes, and keep
// working.
func TestReloadUnderLoad(t *testing.T) {
	testenv.Program(t, "bash") // for the workers of mode process
	t.Run("embedded", func(t *testing.T) {
		reloadUnderLoad(t, instance.Setup{}, "load")
	})
	t.Run("RabbitMQ", func(t *testing.T) {
		r := instance.Dial(t, testenv.RabbitMQ(t))
		queue := r.Name("")
		for _, suffix := range []string{".same", ".procs"} {
			r.RemoveAtEnd(queue + suffix)
		}
		reloadUnderLoad(t, instance.Setup{URL: r.URL}, queue)
	})
}

func reloadUnderLoad(t *testing.T, s instance.Setup, queue string) {
	t.Helper()
	repository := testenv.File(t, ".")
	changed, same := instance.NewEndpoint(t), instance.NewEndpoint(t)
	pool := "%s:\n  queue: %s\n  slots: 40\n  workers: 2\n  tasks: {hook: {http: {url: %q}}}\n"
	s.Pools = fmt.Sprintf(pool, "changed", queue, changed.URL) + fmt.Sprintf(pool, "same", queue+".same", same.URL) + fmt.Sprintf(`procs:
  queue: %s
  mode: process
  workers: 2
  process:
    cwd: %s
    command: [bash, -c, ". sdk/sh/magne-worker.sh; hook() { cat >/dev/null; }; magne_task hook; magne_run"]
`, queue+".procs", repository)
	a := instance.Start(t, s)
	url := s.URL
	if url == "" {
		url = "amqp://guest:guest@" + a.Listen + "/"
	}
	r := instance.Dial(t, url)
	both, few := feedTo(r, queue, queue+".same"), 20
	for i := range few {
		r.Task(queue+".procs", "hook", i)
	}
	a.Settled("procs", few)
	same.HasDone(t, 500)
	root, _ := a.Tree()
	before := incarnations(root, "same")
	maps.Copy(before, incarnations(root, "procs"))

	a.Rewrite("workers: 2", "workers: 6") // of the first pool
	if got := fmt.Sprint(a.Changes("reload")); got != "map[changed:scale]" {
		t.Errorf("reload: got %s", got)
	}
	flows(t, same)
	a.Rewrite("slots: 40", "slots: 40\n    max_body: 2MiB")
	flowsDuringRestart(t, a, changed, same)
	flows(t, same)

	sent := both.end(t)
	for name, e := range map[string]*instance.Endpoint{"changed": changed, "same": same} {
		e.HasDone(t, sent)
		a.Empty(name)
		if runs := total(e.BegunRuns()); runs != sent {
			t.Errorf("%s: %d tasks, %d runs", name, sent, runs)
		}
	}
	a.Healthy()
	root, _ = a.Tree()
	after := incarnations(root, "same")
	maps.Copy(after, incarnations(root, "procs"))
	for _, id := range slices.Sorted(maps.Keys(before)) {
		if before[id] != after[id] {
			t.Errorf("%s was touched: it was %s and is %s", id, before[id], after[id])
		}
	}
	if n := instance.Find(root, "pool:changed"); n.Detail != "6/6" {
		t.Errorf("pool:changed is %s, want 6/6", n.Detail)
	}
	a.Stop()
}

// flowsDuringRestart reloads, and checks that the unchanged pool works while the reload waits for the
// running jobs of the changed pool.
func flowsDuringRestart(t *testing.T, a *instance.App, changed, same *instance.Endpoint) {
	t.Helper()
	changed.Hold()
	testenv.Eventually(t, "a job is blocked", func() bool { return len(changed.BegunRuns()) > len(changed.DoneRuns()) })
	reload := instance.Spawn(t, a.Dir, nil, nil, "reload", "-o", "json", "--socket", a.Socket)
	a.UntilNode("router:changed", "draining", func(n *supervisor.Node) bool { return n.State == "draining" })
	flows(t, same)
	reload.Running()
	changed.Release()
	if code := reload.Wait(); code != 0 {
		t.Fatalf("reload: got exit code %d, want 0", code)
	}
	if got := instance.Decode[[]instance.Change](t, reload.Stdout.String()); len(got) != 1 || got[0].Pool != "changed" || got[0].Action != "restart" {
		t.Errorf("reload: got %+v, want only a restart of the changed pool", got)
	}
}

// flows waits until the endpoint has finished more jobs.
func flows(t *testing.T, e *instance.Endpoint) {
	t.Helper()
	e.HasDone(t, len(e.DoneRuns())+100)
}

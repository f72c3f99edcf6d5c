package e2e_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// blocked starts an instance both workers of which are stuck in a task, with
// three more tasks that wait.
func blocked(t *testing.T) (*instance.App, *instance.Endpoint) {
	t.Helper()
	t.Parallel()
	e := instance.NewEndpoint(t)
	e.Hold()
	a := instance.Start(t, instance.Setup{Pools: instance.Hook("work", e.URL, "mode: thread\nworkers: 2\nwatermarks: {high: 5, low: 2}")})
	instance.PublishNumbers(t, a, "hook", 0, 5)
	e.HasBegun(t, 2)
	a.UntilNode("router:p", "paused", func(n *supervisor.Node) bool { return n.State == "paused" })
	return a, e
}

// The inspection commands answer while all workers are stuck.
func TestLookWhileBlocked(t *testing.T) {
	a, e := blocked(t)
	instance.Contains(t, a.Look(0, "ps"), "HEALTHY", "BUSY", "router:p", "p/2", "full")
	var nodes []supervisor.Node
	if err := json.Unmarshal([]byte(a.Look(0, "ps", "-o", "json")), &nodes); err != nil || nodes[0].ID != "root" || len(nodes) < 7 {
		t.Errorf("ps -o json: %d nodes, %v", len(nodes), err)
	}
	instance.Contains(t, a.Look(0, "status"), "HEALTHY", "2 jobs running, 5 deliveries in flight, 0 settled")
	instance.Contains(t, a.Look(0, "status", "-o", "yaml"), "health: healthy\n", "in_flight: 5\n", "problems: []\n")
	if text := a.Look(0, "tree", "pool:p"); strings.Contains(text, "router:p") || !strings.Contains(text, "`- p/2") || !strings.Contains(text, "mailbox ") {
		t.Errorf("tree pool:p:\n%s", text)
	}
	a.Look(2, "tree", "nobody")
	instance.Contains(t, a.Look(0, "inspect", "router:p"), "state      full", "in flight  5", "low        2", "handled")
	a.Look(2, "inspect", "p/")
	instance.Contains(t, a.Look(0, "why", "router:p"), "router:p is full for ", "5 of 5 deliveries in flight (high), it resumes at 2; 2 running, 3 waiting.", "2 of its 2 workers run jobs.")
	a.Look(2, "why", "nobody")
	events := strings.Join(strings.Fields(a.Look(0, "events")), " ") // whatever the widths
	instance.Contains(t, events, "started router:p", "started p/2", "started broker")
	if text := a.Look(0, "events", "p/1"); strings.Contains(text, "p/2") {
		t.Errorf("events p/1:\n%s", text)
	}
	var tasks []struct {
		ID, Task, Pool, Worker string
		Attempt                int
		Since                  time.Time
	}
	if err := json.Unmarshal([]byte(a.Look(0, "tasks", "-o", "json")), &tasks); err != nil || len(tasks) != 2 {
		t.Fatalf("tasks -o json: %+v, %v", tasks, err)
	}
	for _, task := range tasks {
		if task.ID == "" || task.Task != "hook" || task.Pool != "p" || !strings.HasPrefix(task.Worker, "p/") || task.Attempt != 1 || time.Since(task.Since) > testenv.Timeout {
			t.Errorf("tasks -o json: %+v", task)
		}
	}
	instance.Contains(t, a.Look(0, "tasks"), "WORKER", "p/1", "hook")
	e.Release()
	a.Settled("p", 5)
	a.Stop()
}

// A restart replaces the worker, and its pool keeps working.
func TestRestart(t *testing.T) {
	a, e := blocked(t)
	e.Release()
	a.Settled("p", 5)
	w := instance.Spawn(t, a.Dir, nil, nil, "events", "-w", "-o", "json", "--socket", a.Socket)
	instance.Contains(t, a.Look(0, "restart", "p/1"), "p/1 is up\n")
	a.Look(2, "restart", "nobody")
	a.Look(1, "restart", "root")
	a.Look(1, "restart", "control")
	testenv.Eventually(t, "events -w shows the second incarnation of p/1", func() (bool, any) {
		for line := range strings.Lines(w.Stdout.String()) {
			var e supervisor.Event
			if json.Unmarshal([]byte(line), &e) == nil && e.Type == supervisor.EventStarted && e.ID == "p/1" && e.Generation == 2 {
				return true, nil
			}
		}
		return false, w.Stdout
	})
	a.Look(0, "restart", "router:p", "-o", "json")
	a.Healthy()
	instance.PublishNumbers(t, a, "hook", 5, 5)
	a.UntilNode("router:p", "10 settled", func(n *supervisor.Node) bool {
		return instance.Number(n.Settled) == 10 && instance.Number(n.InFlight) == 0
	})
	a.Stop()
	if code := w.Wait(); code != 3 {
		t.Errorf("exit code of events -w after the end of the instance: got %d, want 3", code)
	}
}

// TestWatch: -w shows again and again, and ends with 3 when the instance does.
func TestWatch(t *testing.T) {
	a, e := blocked(t)
	w := instance.Spawn(t, a.Dir, nil, nil, "ps", "-w", "--socket", a.Socket)
	testenv.Eventually(t, "ps -w shows the instance twice", func() (bool, any) {
		return strings.Count(w.Stdout.String(), "HEALTHY") >= 2, w.Stdout
	})
	e.Release()
	a.Stop()
	if code := w.Wait(); code != 3 {
		t.Errorf("exit code of ps -w after the end of the instance: got %d, want 3", code)
	}
}

// BenchmarkTree measures how long that takes.
func TestTreeAndTasksShow1000BlockedWorkers(t *testing.T) {
	t.Parallel()
	a := stuck(t)
	root := instance.Decode[*supervisor.Node](t, a.Look(0, "tree", "-o", "json"))
	if n := instance.Find(root, "p/1000"); n == nil || instance.Number(n.Running) != 1 {
		t.Errorf("p/1000: got %+v, want 1 running", n)
	}
	if n := strings.Count(a.Look(0, "tasks"), "p/"); n != 1000 {
		t.Errorf("tasks shows %d, want 1000", n)
	}
	a.Kill()
}

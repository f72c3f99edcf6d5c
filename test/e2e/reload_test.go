package e2e_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// A changed configuration is applied while tasks run, and does not affect the unchanged parts. An invalid one
// changes nothing.
func TestReload(t *testing.T) {
	t.Parallel()
	e := instance.NewEndpoint(t)
	pools := instance.Hook("p", e.URL, "workers: 2\nwatermarks: {high: 20, low: 10}") + "same: {queue: same, tasks: {t: {builtin: echo}}}\n" +
		"other: {queue: other, tasks: {t: {builtin: echo}}}\n" + "gone: {queue: gone, tasks: {t: {builtin: echo}}}\n"
	a := instance.Start(t, instance.Setup{Pools: pools})
	e.Hold()
	instance.PublishNumbers(t, a, "hook", 0, 10)
	e.HasBegun(t, 2)
	root, _ := a.Tree()
	before := instance.Find(root, "router:same")

	a.Rewrite("workers: 2", "workers: 4")
	a.Rewrite("other: {queue: other", "other: {max_body: 2MiB, queue: other")
	a.Rewrite("gone: {queue: gone", "new: {queue: new")
	want := "map[gone:remove new:add other:restart p:scale same:keep]"
	if got := fmt.Sprint(a.Changes("diff", "-c", a.Config)); got != want {
		t.Errorf("diff: got %s, want %s", got, want)
	}
	want = "map[gone:remove new:add other:restart p:scale]"
	if got := fmt.Sprint(a.Changes("reload")); got != want {
		t.Errorf("reload: got %s, want %s", got, want)
	}
	e.HasBegun(t, 4) // the workers that are new, while the old ones are stuck
	a.Healthy()
	root, _ = a.Tree()
	if after := instance.Find(root, "router:same"); !after.Since.Equal(*before.Since) {
		t.Errorf("a pool that has not changed is up since %v, before it was %v", after.Since, before.Since)
	}
	if instance.Find(root, "gone") != nil || instance.Find(root, "new/1") == nil || instance.Number(instance.Find(root, "router:p").High) != 20 {
		t.Errorf("after the reload: %s", a.Look(0, "tree"))
	}

	// By signal, and a wrong one.
	a.Rewrite("high: 20", "high: 30")
	a.Signal(syscall.SIGHUP)
	a.UntilNode("router:p", "high is 30", func(n *supervisor.Node) bool { return instance.Number(n.High) == 30 })
	a.Rewrite("high: 30", "high: 3O")
	a.Look(2, "reload")
	a.Look(2, "diff", "-c", a.Config)
	a.Signal(syscall.SIGHUP)
	a.Says("the configuration is not valid, nothing was changed")
	testenv.Eventually(t, "`logs` shows the wrong value", func() (bool, any) {
		logs := a.Look(0, "logs", "--level", "error")
		return strings.Contains(logs, "3O"), logs
	})

	e.Release()
	a.Settled("p", 10)
	for task, n := range e.BegunRuns() {
		if n != 1 {
			t.Errorf("task %s ran %d times", task, n)
		}
	}
	a.Stop()
}

// TestOperate: a pool is scaled, limited, paused and resumed, and a task cancelled,
// while all workers are stuck.
func TestOperate(t *testing.T) {
	a, e := blocked(t)
	a.Look(0, "scale", "p", "3")
	e.HasBegun(t, 3)
	a.Look(2, "scale", "nobody", "3")
	a.Look(0, "limit", "p", "high=9", "low=1")
	a.UntilNode("router:p", "limited", func(n *supervisor.Node) bool { return instance.Number(n.High) == 9 && instance.Number(n.Low) == 1 })
	a.Look(1, "limit", "p", "high=100000000")
	a.Look(0, "pause", "p")
	a.UntilNode("router:p", "suspended, with what runs", func(n *supervisor.Node) bool {
		return n.State == "suspended" && instance.Number(n.Queued) == 0 && instance.Number(n.Running) == 3
	})
	instance.Contains(t, a.Look(0, "why", "router:p"), "an operator", "magne-actors resume p")
	var tasks []struct{ ID string }
	if err := json.Unmarshal([]byte(a.Look(0, "tasks", "-o", "json")), &tasks); err != nil || len(tasks) != 3 {
		t.Fatalf("tasks: %v, %v", tasks, err)
	}
	instance.Contains(t, a.Look(0, "cancel", tasks[0].ID), "is cancelled: 1 job")
	a.UntilNode("router:p", "two run", func(n *supervisor.Node) bool { return instance.Number(n.Running) == 2 })
	a.Look(2, "cancel", "nobody")
	a.Look(1, "worker", "kill", "p/1") // it is a thread
	a.Look(2, "worker", "kill", "p/99")
	instance.Contains(t, a.Look(0, "events", "p", "--type", "suspended,limited"), "suspended  router:p", "limited")
	instance.Contains(t, a.Look(0, "logs", "p"), "pool=p")
	instance.Contains(t, a.Look(0, "tree", "-o", "wide"), "MAILBOX", "WINDOW")
	a.Look(0, "resume", "p")
	e.Release()
	a.Settled("p", 7) // the five, and the two that were handed back
	a.Stop()
}

// TestControlOverTCP: with the token, and not without.
func TestControlOverTCP(t *testing.T) {
	t.Parallel()
	const token = "0123456789abcdef-of-the-test"
	address := instance.FreeAddress(t)
	a := instance.Start(t, instance.Setup{
		Pools: "p: {queue: p, tasks: {t: {builtin: echo}}}",
		Env:   []string{"MAGNE_CONTROL_LISTEN=" + address, "MAGNE_CONTROL_TOKEN=" + token},
	})
	a.Says("control address open")
	ask := func(token string) instance.Result {
		return instance.CommandIn(t, a.Dir, []string{"MAGNE_CONTROL_TOKEN=" + token}, nil, "status", "--address", address)
	}
	if r := ask(token).Want(t, 0); !strings.Contains(r.Stdout, "HEALTHY") {
		t.Errorf("status: %s", r.Stdout)
	}
	ask("wrong").Want(t, 3)
	ask("").Want(t, 2)
	second := instance.Setup{
		Pools: "p: {queue: p, tasks: {t: {builtin: echo}}}",
		Env:   []string{"MAGNE_CONTROL_LISTEN=" + address, "MAGNE_CONTROL_TOKEN=" + token},
	}
	if b := instance.Launch(t, second); b.Wait() != 1 {
		t.Errorf("an address that is taken: exit code %d, want 1", b.Code)
	}
	a.Stop()
	if strings.Contains(a.Stderr.String(), token) {
		t.Error("the token is in the log")
	}
}

func TestReloadFailsIfARestartedPoolDoesNotStart(t *testing.T) {
	instance.OnBothIsolated(t, func(t *testing.T, queues *instance.Queues) {
		const works = "max_body: 1MiB, process: {command: [magne-actors, worker, example]}"
		a := instance.Start(t, instance.Setup{URL: queues.URL, Pools: "p: {mode: process, workers: 1, " + works + "}"})
		for want, broken := range map[string]string{
			"its workers fail to start":   "max_body: 2MiB, process: {command: [sh, -c, exit 3]}",
			"it cannot consume its queue": "priorities: 3, " + works,
		} {
			a.Rewrite(works, broken)
			for range 2 {
				instance.Contains(t, instance.Command(t, nil, "reload", "--socket", a.Socket).Want(t, 1).Stderr, want)
			}
			a.Rewrite(broken, works)
			a.Look(0, "reload")
		}
		a.Stop()
	})
}

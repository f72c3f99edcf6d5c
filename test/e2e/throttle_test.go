package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// notingWorker notes its argument, and dies the first time.
const notingWorker = `
import os, sys
sys.path.append(sys.argv[1])
import magne_actors
worker = magne_actors.Worker(concurrency=2)

@worker.task
async def note(n):
    with open(sys.argv[2], "a") as f:
        print(n, end="", file=f, flush=True)
        if f.tell() == 1:
            os._exit(1)

worker.run()
`

// TestThrottleAndPriorities: a throttle holds back a suspect and new tasks, says so, and after a
// reload lets them begin by their priorities.
func TestThrottleAndPriorities(t *testing.T) {
	t.Parallel()
	sdk, err := filepath.Abs("../../sdk/python")
	if err != nil {
		t.Fatal(err)
	}
	notes := filepath.Join(t.TempDir(), "notes")
	a := instance.Start(t, instance.Setup{HTTP: true, Top: "throttles: {api: {rate: 1/h, running: 1}}", Pools: fmt.Sprintf(
		"work: {throttle: api, priorities: 5, mode: process, workers: 2, concurrency: 2, retry: {initial: 1ms}, fair: task, process: {command: [%q, -B, -c, %q, %q, %q]}}",
		testenv.Program(t, "python3"), notingWorker, sdk, notes)})
	a.PublishTo("work", 1, "note", "0")
	a.UntilNode("router:work", "the suspect waits", func(n *supervisor.Node) bool { return n.Quarantine != nil && n.Quarantine.Waiting == 1 })
	for _, n := range []string{"1", "5", "3"} {
		a.PublishTo("work", 1, "--priority", n, "note", n)
	}
	refused := instance.Command(t, nil, "publish", "-c", a.Config, "--priority", "6", "note", "6").Want(t, 2)
	instance.Contains(t, refused.Stderr, `priority 6: the queue "work" has 0 to 5`)

	a.Healthy()
	a.UntilNode("router:work", "three are held back", func(n *supervisor.Node) bool { return n.Throttle.Waiting == 3 })
	instance.Contains(t, a.Look(0, "why", "work"), "3 jobs wait for the throttle api: 1/h, burst 1, 1 running, over all instances.")
	_, figures := a.Get("/metrics")
	instance.Contains(t, figures, `magne_tasks_throttled{pool="work",throttle="api"} 3`, `magne_throttle_parts{limit="burst",pool="work",throttle="api"} 1`)

	a.Rewrite("1/h", "100/s")
	if got := a.Changes("reload"); len(got) != 1 || got[""] != "throttle" {
		t.Errorf("got the changes %v, want that of the throttle alone", got)
	}
	a.Settled("work", 5)
	if got, err := os.ReadFile(notes); string(got) != "00531" {
		t.Errorf("got the order %s (%v), want 00531", got, err)
	}
}

// TestThrottleReset: a quota that a stopped instance and a running one have used up is freed by
// the command.
func TestThrottleReset(t *testing.T) {
	t.Parallel()
	setup := instance.Setup{Top: "throttles: {api: {rate: 3/d, burst: 3}}", Pools: "work: {throttle: api, tasks: {echo: {builtin: echo}}}"}
	a := instance.Start(t, setup)
	a.PublishTo("work", 2, "echo")
	a.Settled("work", 2)
	a.Stop()
	a.Again(t, setup)
	a.Healthy()
	a.PublishTo("work", 5, "echo")
	a.UntilNode("router:work", "the quota is used up", func(n *supervisor.Node) bool {
		return instance.Number(n.Settled) == 1 && len(n.Warnings) > 0
	})

	refused := instance.Command(t, nil, "throttle", "reset", "-c", a.Config, "apj").Want(t, 2)
	instance.Contains(t, refused.Stderr, "the throttles in use are: api")
	reset := instance.Command(t, nil, "throttle", "reset", "-c", a.Config, "api").Want(t, 0)
	instance.Contains(t, reset.Stdout, "api is reset: forgot 1 start on ", "and 2 of stopped instances")
	a.UntilNode("router:work", "three more have run", func(n *supervisor.Node) bool { return instance.Number(n.Settled) == 4 })
}

package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// breakableWorker is controlled by files: slow delays its start, down is an outage, and the name of a slot keeps
// that worker from starting. A job "bad" breaks its process.
const breakableWorker = `
import os, time
from magne_actors import RetryPolicy, Worker

broken = False
worker = Worker(concurrency=int(os.environ["CONCURRENCY"]))

@worker.lifespan
def lifespan():
    if os.path.exists(os.environ["MAGNE_SLOT"].replace("/", "-")):
        raise MemoryError("the device is full")
    while os.path.exists("slow"):
        time.sleep(0.02)
    if os.path.exists("down") and os.path.exists("needed"):
        raise ConnectionError("cannot connect at the start")
    yield

def done(name):
    with open(name + ".done", "a") as f:
        f.write(".")

@worker.task(retry=3)
def embed(text=""):
    global broken
    broken = broken or text == "bad"
    if broken:
        raise RuntimeError("device-side assert")
    done("embed")

@worker.task(retry=RetryPolicy(max_attempts=1000, max=1))
def query(*_):
    if os.path.exists("down"):
        raise ConnectionError("the service is down")
    done("query")

@worker.task(retry=RetryPolicy(discard_on=[ValueError]))
def parse(*_):
    b"\xff".decode()

@worker.task(retry=1, max_running=1)
def ordered(text):
    if text == "bad":
        raise ValueError(text)
    with open("ordered.done", "a") as f:
        f.write(text)

@worker.task(retry=1)
def healthy(*_):
    done("healthy")

@worker.task(retry=1)
def long(*_):
    done("began")
    while not os.path.exists("finish"):
        time.sleep(0.02)
    done("long")

worker.run()
`

func startBreakable(t *testing.T, s instance.Setup, keys string, concurrency int, files ...string) *model {
	m := &model{t: t, code: t.TempDir()}
	m.write("worker.py", breakableWorker)
	for _, name := range files {
		m.write(name, "")
	}
	s.Pools = fmt.Sprintf("p: {mode: process, start_timeout: 1h, concurrency: %d, %s, process: {command: [python3, -B, worker.py], cwd: %q, env: {PYTHONPATH: %q, CONCURRENCY: '%[1]d'}}}",
		concurrency, keys, m.code, testenv.File(t, "sdk/python"))
	m.App = instance.Start(t, s)
	return m
}

func (m *model) remove(name string) {
	m.t.Helper()
	if err := os.Remove(filepath.Join(m.code, name)); err != nil {
		m.t.Fatal(err)
	}
}

func (m *model) hasDone(task string, n int) {
	m.t.Helper()
	testenv.Eventually(m.t, fmt.Sprintf("%d jobs of %s have succeeded", n, task), func() (bool, any) {
		marks, _ := os.ReadFile(filepath.Join(m.code, task+".done")) // it is missing until the first job is done
		return len(marks) == n, len(marks)
	})
}

func (m *model) shows(text string, args ...string) {
	m.t.Helper()
	testenv.Eventually(m.t, args[0]+" shows "+text, func() (bool, any) {
		got := instance.CommandIn(m.t, m.Dir, nil, nil, append(args, "--socket", m.Socket)...).Stdout
		return strings.Contains(got, text), got
	})
}

func (m *model) hasDeadLetters(n int) {
	m.t.Helper()
	m.UntilNode("router:p", fmt.Sprintf("there are %d dead letters", n), func(router *supervisor.Node) bool { return max(instance.Number(router.Dead), 0) == n })
}

func TestAJobThatBreaksItsProcessIsTheOnlyDeadLetter(t *testing.T) {
	for name, c := range map[string]struct {
		keys  string
		after int // good jobs behind the bad one
	}{
		"a full queue":  {"workers: 2", 2000},
		"a few jobs":    {"workers: 2", 3},
		"one worker":    {"workers: 1", 300},
		"stopped first": {"workers: 2, reload: {surge: 0}", 300},
		"with records":  {"workers: 2, store: true", 300},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var s instance.Setup
			if strings.Contains(c.keys, "store") {
				s.Top = "store: {url: 'sqlite:jobs.db'}"
			}
			m := startBreakable(t, s, c.keys, 1)
			m.Look(0, "pause", "p")
			m.PublishTo("p", 200, "embed")
			m.PublishTo("p", 1, "embed", "bad")
			m.PublishTo("p", c.after, "embed")
			m.Look(0, "resume", "p")
			m.hasDone("embed", 200+c.after)
			m.hasDeadLetters(1)
			m.PublishTo("p", 300, "embed") // a few jobs may all have gone to the healthy process
			m.hasDone("embed", 500+c.after)
			m.hasDeadLetters(1)
			m.Says("replacing a worker process that may be broken")
			m.Stop()
		})
	}
}

func TestAnOutageStopsNoTaskThatDoesNotNeedTheService(t *testing.T) {
	for _, keys := range []string{"workers: 1", "workers: 2", "workers: 2, reload: {surge: 0}", "workers: 2, recycle: {strict: true, max_tasks: 100000}"} {
		t.Run(keys, func(t *testing.T) {
			t.Parallel()
			m := startBreakable(t, instance.Setup{}, keys, 1, "needed")
			m.write("down", "")
			m.write("slow", "")
			m.PublishTo("p", 40, "query")
			m.Says("task query has failed")
			m.PublishTo("p", 20, "healthy")
			m.hasDone("healthy", 20) // while the new process waits for the service

			m.remove("slow")
			m.Says("cannot connect at the start")
			m.PublishTo("p", 20, "healthy")
			m.hasDone("healthy", 40) // after it has failed to start

			m.remove("down")
			m.hasDone("query", 40)
			m.hasDeadLetters(0)
			m.Stop()
		})
	}
}

func TestALongJobOutlastsTheReplacementOfItsProcess(t *testing.T) {
	t.Parallel()
	m := startBreakable(t, instance.Setup{}, "workers: 1", 2)
	m.PublishTo("p", 1, "long")
	m.hasDone("began", 1)
	m.write("slow", "")
	m.PublishTo("p", 1, "embed", "bad")
	m.Says("device-side assert")
	m.PublishTo("p", 10, "embed")
	m.shows("being replaced: task embed has failed", "tree")
	m.remove("slow")
	m.hasDone("embed", 10)
	m.write("finish", "")
	m.hasDone("long", 1)
	m.Says("replaced because task embed has failed")
	m.hasDone("began", 1)
	m.Stop()
}

func TestBadInputReplacesNoProcess(t *testing.T) {
	t.Parallel()
	m := startBreakable(t, instance.Setup{}, "workers: 1", 1)
	m.PublishTo("p", 10, "parse")
	m.PublishTo("p", 10, "unknown")
	m.hasDeadLetters(20)
	m.UntilNode("p/1", "it has its first process", func(n *supervisor.Node) bool { return n.Generation == 1 })
	m.Stop()
}

func TestAWorkerThatCannotStartLeavesTheOthersRunning(t *testing.T) {
	t.Parallel()
	m := startBreakable(t, instance.Setup{}, "workers: 2, intensity: 1, on_exhausted: park", 1)
	m.write("p-2", "")
	instance.Contains(t, m.fails("restart", "p/2"), "the device is full")
	m.UntilNode("p/2", "three starts have failed", func(n *supervisor.Node) bool { return n.LocalRestarts >= 3 })
	m.shows("a worker of p has no process", "status")
	m.PublishTo("p", 20, "healthy")
	m.hasDone("healthy", 20)
	m.UntilNode("p/1", "it has its first process", func(n *supervisor.Node) bool { return n.Generation == 1 && n.State == "up" })

	m.remove("p-2")
	m.UntilNode("pool:p", "both workers are up", func(n *supervisor.Node) bool { return n.Workers != nil && n.Workers.Up == 2 })
	m.Stop()
}

func TestAWorkerThatCannotStartLeavesALoadingOneRunning(t *testing.T) {
	t.Parallel()
	m := startBreakable(t, instance.Setup{}, "workers: 2, intensity: 2, on_exhausted: park", 1)
	m.write("slow", "")
	m.write("p-2", "")
	m.spawn("restart", "pool:p")
	m.UntilNode("p/2", "it has retried two starts by itself", func(n *supervisor.Node) bool { return n.LocalRestarts >= 2 })
	m.remove("slow")
	m.PublishTo("p", 20, "healthy")
	m.hasDone("healthy", 20)
	m.Stop()
}

func TestAWorkerThatCannotStartLeavesTheSharedProcessesWorking(t *testing.T) {
	t.Parallel()
	m := startBreakable(t, instance.Setup{}, "workers: 2, shared: true, intensity: 1, on_exhausted: park", 1)
	m.UntilNode("shared:1/1", "it is up", func(n *supervisor.Node) bool { return n.State == "up" })
	m.write("p-1", "")
	instance.Contains(t, m.fails("restart", "p/1"), "the device is full")
	m.UntilNode("p/1", "three starts have failed", func(n *supervisor.Node) bool { return n.LocalRestarts >= 3 })
	m.PublishTo("p", 20, "healthy")
	m.hasDone("healthy", 20)
	m.Stop()
}

func TestPostponedJobsOfAKeyStayInOrder(t *testing.T) {
	t.Parallel()
	m := startBreakable(t, instance.Setup{Top: "store: {url: 'sqlite:jobs.db'}"}, "workers: 1, store: true", 1)
	m.write("slow", "")
	m.Look(0, "pause", "p")
	m.PublishTo("p", 2, "ordered", "bad")
	const letters = "abcdefgh"
	for _, letter := range letters {
		m.PublishTo("p", 1, "ordered", string(letter))
	}
	m.Look(0, "resume", "p")
	m.hasDone("ordered", len(letters)) // while the new process is loading
	if got, err := os.ReadFile(filepath.Join(m.code, "ordered.done")); string(got) != letters {
		t.Errorf("the jobs ran in the order %q (%v)", got, err)
	}
	m.Says("task ordered has failed 2 times")
	m.Stop()
}

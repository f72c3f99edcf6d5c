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

// modelWorker loads for as long as the file slow exists. With EXCLUSIVE, each worker's device takes one process.
const modelWorker = `
import fcntl, os, time
from magne_actors import Worker
from model import VERSION

if "EXCLUSIVE" in os.environ:
    device = open(os.environ["MAGNE_SLOT"].replace("/", "-") + ".lock", "w")
    fcntl.flock(device, fcntl.LOCK_EX | fcntl.LOCK_NB)
print("loading version", VERSION, flush=True)
while os.path.exists("slow"):
    time.sleep(0.02)
worker = Worker()

@worker.task
def version(*_):
    time.sleep(0.01)
    return VERSION

@worker.task
def deploy(program, socket):
    import subprocess
    return subprocess.run([program, "worker", "restart", "--socket", socket], capture_output=True, text=True).stderr

worker.run()
`

// model is an instance whose pool runs modelWorker.
type model struct {
	*instance.App
	t    *testing.T
	code string // the directory of the worker
}

func startModel(t *testing.T, s instance.Setup, keys, variables string) *model {
	m := &model{t: t, code: t.TempDir()}
	m.write("worker.py", modelWorker)
	m.write("model.py", "VERSION = 1")
	s.Pools = fmt.Sprintf("p: {mode: process, start_timeout: 1h, %s, process: {command: [python3, -B, worker.py], cwd: %q, env: {PYTHONPATH: %q%s}}}",
		keys, m.code, testenv.File(t, "sdk/python"), variables)
	m.App = instance.Start(t, s)
	return m
}

func (m *model) write(name, text string) {
	m.t.Helper()
	if err := os.WriteFile(filepath.Join(m.code, name), []byte(text), 0o600); err != nil {
		m.t.Fatal(err)
	}
}

func (m *model) finishLoading() {
	m.t.Helper()
	if err := os.Remove(filepath.Join(m.code, "slow")); err != nil {
		m.t.Fatal(err)
	}
}

func (m *model) spawn(args ...string) *instance.Process {
	return instance.Spawn(m.t, m.Dir, nil, nil, append(args, "--socket", m.Socket)...)
}

func (m *model) succeeds(command *instance.Process) {
	m.t.Helper()
	if code := command.Wait(); code != 0 {
		m.t.Fatalf("got the exit status %d: %s", code, command.Stderr)
	}
}

func (m *model) runsOnly(version string) {
	m.t.Helper()
	for range 4 {
		if got := m.Look(0, "publish", "--wait", "-c", m.Config, "version"); strings.TrimSpace(got) != version {
			m.t.Errorf("got the result %q, want version %s", got, version)
		}
	}
}

func (m *model) fails(args ...string) string {
	m.t.Helper()
	return instance.CommandIn(m.t, m.Dir, nil, nil, append(args, "--socket", m.Socket)...).Want(m.t, 1).Stderr
}

func TestWorkerRestartDoesNotUseAProcessThatIsAlreadyLoading(t *testing.T) {
	t.Parallel()
	m := startModel(t, instance.Setup{}, "workers: 1", "")
	m.write("slow", "")
	m.write("model.py", "VERSION = 2")
	first := m.spawn("worker", "restart")
	m.Says("loading version 2")
	m.write("model.py", "VERSION = 3")
	second := m.spawn("worker", "restart")
	second.Says("waiting for the new process of p/1 to start (")
	m.finishLoading()
	m.succeeds(first)
	m.succeeds(second)
	m.runsOnly("3")
	m.Stop()
}

func TestAModelThatFillsItsDeviceIsDeployedUnderLoad(t *testing.T) {
	instance.OnBoth(t, func(t *testing.T, r *instance.Queues) {
		const jobs = 300
		queue := r.Name("model")
		m := startModel(t, instance.Setup{URL: r.URL}, "workers: 2, reload: {surge: 0}, queue: "+queue, `, EXCLUSIVE: "one"`)
		m.PublishTo(queue, jobs, "version")
		m.write("model.py", "VERSION = 2")
		m.Look(0, "worker", "restart")
		m.UntilNode("router:p", "all jobs have run", func(n *supervisor.Node) bool {
			return instance.Number(n.Settled) >= jobs && instance.Number(n.InFlight) == 0 && r.Ready(queue) == 0
		})
		m.runsOnly("2")

		m.write("model.py", "VERSION = (")
		instance.Contains(t, m.fails("worker", "restart"), "SyntaxError", "has 1 of 2 workers left")
		instance.Contains(t, m.fails("worker", "restart"), "has 1 of 2 workers left")
		m.runsOnly("2")

		m.write("model.py", "VERSION = 3")
		m.Rewrite(`EXCLUSIVE: "one"`, `EXCLUSIVE: "two"`)
		m.Look(0, "reload")
		m.runsOnly("3")
		own := m.Look(0, "publish", "--wait", "-c", m.Config, "deploy", instance.Program(t), m.Socket)
		instance.Contains(t, own, "this command runs in a job of")
		if dead := r.Ready(instance.Dead(queue)); dead > 0 {
			t.Errorf("got %d dead letters", dead)
		}
		m.Stop()
	})
}

func TestWatchStopsEachProcessFirst(t *testing.T) {
	t.Parallel()
	m := startModel(t, instance.Setup{Args: []string{"--watch"}}, "workers: 2, reload: {surge: 0}", `, EXCLUSIVE: "yes"`)
	m.write("model.py", "VERSION = (")
	m.Says("has 1 of 2 workers left")
	m.write("model.py", "VERSION = 22")
	m.UntilNode("p/2", "the second worker has been replaced", func(n *supervisor.Node) bool { return n.Generation == 2 && n.State == "up" })
	m.runsOnly("22")
	if n := m.Events("pool:p"); strings.Contains(fmt.Sprint(n), "restart") {
		t.Errorf("the pool was restarted: %v", n)
	}
	m.Stop()
}

func TestRestartWaitsForAPoolThatIsLoading(t *testing.T) {
	t.Parallel()
	m := startModel(t, instance.Setup{}, "workers: 1", "")
	m.write("slow", "")
	restart := m.spawn("restart", "p")
	restart.Says("waiting for the new process of p/1 to start (")
	m.PublishTo("p", 1, "version")
	testenv.Eventually(t, "the status says that the pool is starting", func() (bool, any) {
		got := instance.CommandIn(t, m.Dir, nil, nil, "status", "--socket", m.Socket).Stdout
		return strings.Contains(got, "Stopped. It takes no jobs until a worker has started.") && !strings.Contains(got, "Warning"), got
	})
	m.finishLoading()
	m.succeeds(restart)
	instance.Contains(t, restart.Stdout.String(), "p is up\n")
	m.Stop()
}

func TestWorkerRestartFailsIfAParkedPoolStillDoesNotStart(t *testing.T) {
	t.Parallel()
	m := startModel(t, instance.Setup{}, "workers: 1, intensity: 1, on_exhausted: park", "")
	m.write("model.py", "VERSION = (")
	m.Look(0, "worker", "kill", "p/1")
	m.UntilNode("pool:p", "the pool is parked", func(n *supervisor.Node) bool { return n.State == "failed" })
	instance.Contains(t, m.fails("worker", "restart"), "SyntaxError")
	m.write("model.py", "VERSION = 2")
	m.Look(0, "worker", "restart")
	m.runsOnly("2")
	m.Stop()
}

func TestABurstEndsIfItsOnlyWorkerCannotBeReplaced(t *testing.T) {
	t.Parallel()
	m := startModel(t, instance.Setup{}, "workers: 1, reload: {surge: 0}, recycle: {max_tasks: 1}", "")
	m.Look(0, "pause", "p")
	m.PublishTo("p", 20, "version")
	m.Stop()
	m.write("model.py", "import os\nVERSION = 2\nos.mkdir('starts only once')")
	burst := instance.CommandIn(t, m.Dir, nil, nil, "run", "--burst", "-c", m.Config).Want(t, 1)
	instance.Contains(t, burst.Stderr, "pool p has no worker left")
}

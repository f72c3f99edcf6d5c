package e2e_test

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// started waits until /startedz responds with the status code.
func started(a *instance.App, want int) {
	a.T.Helper()
	testenv.Eventually(a.T, fmt.Sprintf("/startedz answers %d", want), func() (bool, any) {
		a.Running()
		got, body := a.Get("/startedz")
		return got == want, body
	})
}

func TestStartedProbeIgnoresAStuckPool(t *testing.T) {
	t.Parallel()
	address, dir := instance.FreeAddress(t), instance.Setup{}.Write(t).Dir
	a := instance.Launch(t, instance.Setup{
		URL: "amqp://guest:guest@" + address + "/", HTTP: true, Env: []string{"MAGNE_CONTROL_STUCK_AFTER=100ms"},
		Pools: "p: {workers: 1, tasks: {hang: {builtin: sleep}}}",
	})
	started(a, 503)
	broker := instance.Spawn(t, dir, []string{"MAGNE_STATE_DIR=" + dir + "/state"}, nil, "broker", "--listen", address)
	broker.Says(dir + "/state/magne-data")
	started(a, 200)
	a.PublishTo("p", 5, "hang", "3600")
	a.Ready(503, "hung")
	if code, body := a.Get("/startedz"); code != 200 {
		t.Errorf("with a stuck pool: got %d %s, want 200", code, body)
	}
	broker.Signal(syscall.SIGTERM)
	started(a, 503)
}

func TestStartedProbeFailsDuringAShutdown(t *testing.T) {
	t.Parallel()
	a := instance.Start(t, instance.Setup{HTTP: true, Top: "shutdown: 1h", Pools: "p: {tasks: {hang: {builtin: sleep}}}"})
	started(a, 200)
	a.PublishTo("p", 1, "hang", "3600")
	testenv.Eventually(t, "the task runs", func() (bool, any) {
		tasks := a.Look(0, "tasks")
		return strings.Contains(tasks, "hang"), tasks
	})
	a.Signal(syscall.SIGTERM)
	started(a, 503)
}

func TestAProgramThatCannotBeImportedIsNotStarted(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "python3")
	for _, processes := range []int{1, 2} {
		t.Run(fmt.Sprint("processes=", processes), func(t *testing.T) {
			n := listenNotify(t)
			p := newProject(t, sourceProgram{file: "tasks.py", text: "import not_installed\n" + pythonProgram}, n.env()...)
			p.HTTP = instance.FreeAddress(t)
			p.appendTo("magne.yaml", fmt.Sprintf("version: 1\nprocesses: %d\nmetrics: {listen: %q}\npools: {work: {program: 'tasks:worker'}}\n", processes, p.HTTP))
			p.Process = instance.Spawn(t, p.Dir, p.env, nil, "run")
			testenv.Eventually(t, "the pool is parked, and the job store's pool consumes", func() (bool, any) {
				p.Running()
				log := p.Stderr.String()
				return strings.Count(log, `"msg":"consuming","pool":"magne.v1.jobs"`) >= processes && strings.Count(log, `"kind":"pool_stopped"`) >= processes, log
			})
			testenv.Eventually(t, "each replica is up", func() (bool, any) {
				tree := instance.CommandIn(t, p.Dir, p.env, nil, "tree").Stdout
				return processes == 1 || len(regexp.MustCompile(`copy/\d +copy +up`).FindAllString(tree, -1)) == processes, tree
			})
			if code, body := p.Get("/startedz"); code != 503 {
				t.Errorf("/startedz: got %d %s, want 503", code, body)
			}
			n.flush()
			if slices.Contains(n.told, "READY=1") {
				t.Errorf("got %q, want no READY=1", n.told)
			}

			p.appendTo("not_installed.py", "")
			started(p.App, 200)
			n.until("READY=1")
			p.Stop()
		})
	}
}

// flush reads all that the instance has sent so far.
func (n *notified) flush() {
	n.t.Helper()
	const last = "LAST=1"
	conn, err := net.Dial("unixgram", n.path)
	if err != nil {
		n.t.Fatal(err)
	}
	defer conn.Close()
	go conn.Write([]byte(last)) // it blocks while the socket is full; n.until reports a failure
	n.until(last)
}

package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/program/control/treeview"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

const elevenQueues = `
import os, time
from magne_actors import Jobs, Worker, current

VERSION = "old"
worker = Worker(jobs=Jobs(queue="work"))

def where():
    print("ran in", current().headers["magne-queue"])
    return VERSION

for n in range(10):
    worker.add(where, f"task{n}", queue=f"q{n}")

@worker.task
def hold():
    print("holding in", current().headers["magne-queue"])
    while not os.path.exists("enough"):
        time.sleep(0.02)

@worker.task(retry=1)
def fails():
    raise ValueError()

@worker.task
def crash_once():
    if not os.path.exists("crashed"):
        os.mkdir("crashed")
        os._exit(1)

@worker.task
def crash():
    os._exit(3)

@worker.task(durable=True)
def sleeps():
    current().sleep("nap", 0.1)
    return "awake"
`

func (p *project) processes() (n int) {
	root, _ := p.Tree()
	for _, node := range treeview.Flat(root) {
		if node.Kind == "slot" {
			n++
		}
	}
	return n
}

func (p *project) heldJobsAreDone(n int) {
	p.t.Helper()
	testenv.Eventually(p.t, "the jobs are done", func() (bool, any) {
		list := p.command(0, "job", "list", "--state", "done")
		return strings.Count(list, " hold ") == n, list
	})
}

func TestElevenQueuesShareProcessesAndABusyOneGetsAllItsWorkers(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "python3")
	p := newProject(t, sourceProgram{file: "tasks.py", text: elevenQueues})
	p.Socket = filepath.Join(p.Dir, "magne-actors/magne.sock")
	p.run("tasks:worker", "--workers", "3")
	p.Healthy()
	for n := range 10 {
		p.command(0, "publish", "--wait", fmt.Sprint("task", n))
	}
	if n := p.processes(); n != 6 {
		t.Errorf("got %d processes, want 2 for work and 4 shared ones", n)
	}
	p.shows("ran in q9", "logs", "q9")
	p.command(4, "publish", "--wait", "--queue", "q3", "fails") // the pool knows the task's policy
	p.command(0, "publish", "--wait", "--queue", "q4", "crash_once")
	p.command(0, "publish", "--id", "nap", "--queue", "q5", "sleeps")
	instance.Contains(t, p.command(0, "job", "wait", "nap"), "awake")

	holds := func(queue string, n int) {
		testenv.Eventually(t, fmt.Sprint(n, " jobs run in ", queue), func() (bool, any) {
			return strings.Count(p.Stderr.String(), "holding in "+queue) == n, p.Stderr.Tail()
		})
	}
	p.command(0, "publish", "-n", "5", "--queue", "q0", "hold")
	holds("q0", 3)
	p.command(0, "scale", "q0", "4")
	holds("q0", 4)
	p.command(0, "scale", "q2", "1")
	p.command(0, "publish", "-n", "2", "--queue", "q1", "hold")
	holds("q1", 2)
	p.command(0, "publish", "--wait", "task2") // all shared processes are busy, and q2 may start none of its own

	p.appendTo("tasks.py", "\nVERSION = 'new'\nworker.add(where, 'added', queue='q10')\n")
	p.command(0, "worker", "restart")
	instance.Contains(t, p.command(0, "publish", "--wait", "task7"), "new")
	instance.Contains(t, p.command(0, "publish", "--wait", "added"), "new")
	p.appendTo("tasks.py", "VERSION = 'newest'\n")
	p.command(0, "worker", "restart", "q7")
	instance.Contains(t, p.command(0, "publish", "--wait", "task7"), "newest")

	if err := os.Mkdir(filepath.Join(p.Dir, "enough"), 0o700); err != nil {
		t.Fatal(err)
	}
	p.heldJobsAreDone(7)
	holds("q0", 5)
	p.Stop()
}

func TestSharedProcessesFollowReloadsAndSourceFiles(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "python3")
	p := newProject(t, sourceProgram{file: "tasks.py", text: elevenQueues})
	p.Socket = filepath.Join(p.Dir, "magne-actors/magne.sock")
	pool := `{mode: process, shared: true, store: true, start_timeout: 1m, process: {command: [python3, -m, magne_actors, tasks], env_inherit: ["*"]}}`
	p.appendTo("magne.yaml", "version: 1\npools:\n  work: "+pool+"\n  q1: "+pool+"\n")
	p.run("--watch")
	p.appendTo("tasks.py", "\nVERSION = 'new'\n")
	p.shows(`"new"`, "publish", "--wait", "--queue", "q1", "task1")
	for _, want := range []int{8, 4} { // the pools change their group one after the other
		p.Rewrite("start_timeout: 1m", "start_timeout: 2m")
		p.command(0, "reload")
		p.Healthy()
		if n := p.processes(); n != want {
			t.Errorf("got %d processes, want %d", n, want)
		}
		p.command(0, "publish", "--wait", "--queue", "q1", "task1")
	}
	p.Stop()
}

func TestBrokenCodeAndCrashingJobsStopNoHealthySharedProcess(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "python3")
	source := sourceProgram{file: "tasks.py", text: elevenQueues + "if os.path.exists('broken'): worker.schedule('missing', every=60)\n"}
	p := newProject(t, source, "MAGNE_SUPERVISION_DEFAULTS_SHUTDOWN=1s")
	p.Socket = filepath.Join(p.Dir, "magne-actors/magne.sock")
	p.run("tasks:worker", "--workers", "8")
	p.Healthy()
	p.appendTo("broken", "")
	instance.Contains(t, p.command(1, "worker", "restart"), "missing")
	p.command(0, "publish", "-n", "8", "--queue", "q0", "hold")
	p.Says("cannot change the number of workers")
	p.Healthy()
	p.command(0, "publish", "--wait", "task1")
	p.command(0, "scale", "q0", "2")
	if err := os.Remove(filepath.Join(p.Dir, "broken")); err != nil {
		t.Fatal(err)
	}

	p.command(0, "scale", "q2", "2")
	p.command(0, "publish", "-n", "30", "--queue", "q2", "crash")
	p.UntilNode("router:q2", "parked", func(n *supervisor.Node) bool { return n.HeldBy == "parked" })
	p.command(0, "pause", "q2")
	p.command(0, "publish", "--wait", "task1")
	p.command(0, "worker", "restart")
	p.Healthy()
	p.appendTo("enough", "")
	p.heldJobsAreDone(8)
	if n := strings.Count(p.Stderr.String(), "holding in q0"); n != 8 {
		t.Errorf("got %d runs of 8 jobs", n)
	}
	p.Stop()
}

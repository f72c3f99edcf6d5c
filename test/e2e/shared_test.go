package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/program/treequery"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

const elevenQueues = `
import os, time
from magne_actors import Jobs, Worker, current

if os.path.exists("broken"):
    raise ImportError("no module named missing")
while os.path.exists("slow"):
    time.sleep(0.02)

VERSION = "old"
worker = Worker(jobs=Jobs(queue="work"))

def where():
    print("ran in", current().headers["magne-queue"])
    return VERSION

for n in range(10):
    worker.add(where, f"task{n}", queue=f"q{n}")

def hold():
    print("holding in", current().headers["magne-queue"])
    while not os.path.exists("enough"):
        time.sleep(0.02)

worker.add(hold, "hold")
worker.add(hold, "limited", max_running=3)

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
	for _, node := range treequery.Flat(root) {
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

// byDefaultAndShared runs a test on the program with eleven queues, without and with shared processes.
//
// These tests are not parallel, because each starts a dozen or more workers at once. Several of them
// together leave almost no CPU time to other tests; see [testenv.OwnSession].
func byDefaultAndShared(t *testing.T, test func(t *testing.T, p *project, shared bool)) {
	testenv.Program(t, "python3")
	for name, shared := range map[string]bool{"default": false, "shared": true} {
		t.Run(name, func(t *testing.T) {
			p := newProject(t, sourceProgram{file: "tasks.py", text: elevenQueues}, "MAGNE_SUPERVISION_DEFAULTS_SHUTDOWN=1m")
			p.Socket = filepath.Join(p.Dir, "magne-actors/magne.sock")
			for n := 0; shared && n < 10; n++ {
				p.env = append(p.env, fmt.Sprintf("MAGNE_POOLS_Q%d_SHARED=true", n))
			}
			test(t, p, shared)
		})
	}
}

func (p *project) holds(queue string, n int) {
	p.t.Helper()
	testenv.Eventually(p.t, fmt.Sprint(n, " jobs run in ", queue), func() (bool, any) {
		return strings.Count(p.Stderr.String(), "holding in "+queue) == n, p.Stderr.Tail()
	})
}

func (p *project) remove(file string) {
	p.t.Helper()
	if err := os.Remove(filepath.Join(p.Dir, file)); err != nil {
		p.t.Fatal(err)
	}
}

func TestFurtherQueuesKeepOneProcessAndABusyOneGetsAllItsWorkers(t *testing.T) {
	byDefaultAndShared(t, testFurtherQueues)
}

func testFurtherQueues(t *testing.T, p *project, shared bool) {
	p.run("tasks:worker", "--workers", "3")
	p.Healthy()
	if got, want := p.processes(), map[bool]int{false: 12, true: 14}[shared]; got != want {
		t.Errorf("got %d processes, want %d", got, want)
	}
	for n := range 10 {
		p.command(0, "publish", "--wait", fmt.Sprint("task", n))
	}
	p.shows("ran in q9", "logs", "q9")
	p.command(4, "publish", "--wait", "--queue", "q3", "fails") // the pool knows the task's policy
	p.command(0, "publish", "--wait", "--queue", "q4", "crash_once")
	p.command(0, "publish", "--id", "nap", "--queue", "q5", "sleeps")
	instance.Contains(t, p.command(0, "job", "wait", "nap"), "awake")

	p.command(0, "publish", "-n", "5", "--queue", "q0", "hold")
	p.holds("q0", 3)
	instance.Contains(t, p.command(0, "scale", "q0", "4"), "q0 may have up to 4 workers")
	scaled := instance.CommandIn(t, p.Dir, p.env, nil, "scale", "q0", "4", "--all")
	instance.Contains(t, scaled.Want(t, 0).Stdout, "q0 may have up to 4 workers on ")
	p.holds("q0", 4)
	p.command(0, "scale", "q2", "1")
	p.command(0, "publish", "-n", "2", "--queue", "q1", "hold")
	p.holds("q1", 2)
	p.command(0, "publish", "--wait", "task2")

	p.appendTo("tasks.py", "\nVERSION = 'new'\nworker.add(where, 'added', queue='q10')\n")
	p.command(0, "worker", "restart")
	instance.Contains(t, p.command(0, "publish", "--wait", "task7"), "new")
	instance.Contains(t, p.command(0, "publish", "--wait", "added"), "new")
	p.appendTo("tasks.py", "VERSION = 'newest'\n")
	restarted := p.command(0, "worker", "restart", "q7")
	if got := strings.Contains(restarted, "share its processes (q0, q1, q3, q4, q5, q6, q8, q9)"); got != shared {
		t.Errorf("got %q, want a list of the other pools if and only if they share the processes (shared: %v)", restarted, shared)
	}
	instance.Contains(t, p.command(0, "publish", "--wait", "task7"), "newest")

	if err := os.Mkdir(filepath.Join(p.Dir, "enough"), 0o700); err != nil {
		t.Fatal(err)
	}
	p.heldJobsAreDone(7)
	p.holds("q0", 5)
	p.Stop()
}

func TestSharedProcessesFollowReloadsAndSourceFiles(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "python3")
	p := newProject(t, sourceProgram{file: "tasks.py", text: elevenQueues})
	p.Socket = filepath.Join(p.Dir, "magne-actors/magne.sock")
	pool := `{mode: process, shared: true, workers: 2, store: true, start_timeout: 1m, process: {command: [python3, -m, magne_actors, tasks], env_inherit: ["*"]}}`
	p.appendTo("magne.yaml", "version: 1\npools:\n  work: "+pool+"\n  q1: "+pool+"\n")
	p.run("--watch")
	p.appendTo("tasks.py", "\nVERSION = 'new'\n")
	p.shows(`"new"`, "publish", "--wait", "--queue", "q1", "task1")
	for _, want := range []int{6, 4} { // the pools change their group one after the other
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

func TestBusyQueuesStopNoIdleOneWhenTheProgramNoLongerStarts(t *testing.T) {
	byDefaultAndShared(t, func(t *testing.T, p *project, shared bool) {
		p.run("tasks:worker", "--workers", "8")
		p.Healthy()
		p.appendTo("broken", "")
		instance.Contains(t, p.command(2, "worker", "restart"), "point the link back")
		instance.Contains(t, p.command(1, "worker", "restart", "q0"), "0 of", "point the link back")
		for n := range 5 {
			p.command(0, "publish", "-n", "3", "--queue", fmt.Sprint("q", n), "hold")
		}
		p.shows("no longer starts, so q4 cannot add processes", "status")
		if shared {
			p.shows("no longer starts, so shared:1 cannot add processes", "status")
		}
		p.command(0, "publish", "--wait", "task9")
		p.command(0, "status")

		p.remove("broken")
		p.command(0, "worker", "restart")
		if got := p.command(0, "status"); strings.Contains(got, "no longer starts") {
			t.Errorf(`got %s, want a status without "no longer starts"`, got)
		}
		p.holds("q4", 3)
		p.appendTo("enough", "")
		p.heldJobsAreDone(15)
		p.Stop()
	})
}

func TestGrowingIsHealthyAndMakesNoOtherQueueWait(t *testing.T) {
	byDefaultAndShared(t, func(t *testing.T, p *project, _ bool) {
		p.env = append(p.env, "GOMAXPROCS=1") // so that only one process of a pool or a group starts at a time
		p.run("tasks:worker", "--workers", "5")
		p.Healthy()
		p.appendTo("slow", "")
		for n := range 5 {
			p.command(0, "publish", "-n", "5", "--queue", fmt.Sprint("q", n), "hold")
		}
		p.UntilNode("q4/2", "added", func(*supervisor.Node) bool { return true })
		p.command(0, "publish", "--wait", "task9")
		p.remove("slow")
		p.Until("all jobs run", func(root *supervisor.Node, code int) bool {
			if code != 0 {
				t.Fatalf("got exit status %d: %s", code, p.command(code, "status"))
			}
			return strings.Count(p.Stderr.String(), "holding in q") == 25
		})
		p.appendTo("enough", "")
		p.Stop()
	})
}

func TestJobsWithALimitMakeAFurtherQueueGrow(t *testing.T) {
	byDefaultAndShared(t, func(_ *testing.T, p *project, _ bool) {
		p.run("tasks:worker", "--workers", "4")
		p.command(0, "publish", "-n", "20", "--queue", "q0", "limited")
		p.holds("q0", 3)
		p.appendTo("enough", "")
		p.holds("q0", 20)
		p.Stop()
	})
}

func TestCrashingJobsParkOnlyTheirOwnPool(t *testing.T) {
	byDefaultAndShared(t, func(_ *testing.T, p *project, _ bool) {
		p.run("tasks:worker", "--workers", "2")
		p.Healthy()
		p.command(0, "publish", "-n", "30", "--queue", "q2", "crash")
		p.UntilNode("router:q2", "parked", func(n *supervisor.Node) bool { return n.HeldBy == "parked" })
		p.command(0, "pause", "q2")
		p.command(0, "publish", "--wait", "task1")
		p.command(0, "worker", "restart")
		p.Healthy()
		p.Stop()
	})
}

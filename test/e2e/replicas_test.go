package e2e_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/program/treequery"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// replicasOf are the processes of the replicas of an instance, by their numbers.
func replicasOf(a *instance.App, n int) map[int]int {
	a.T.Helper()
	pids := map[int]int{}
	a.Until(fmt.Sprintf("%d replicas are up", n), func(root *supervisor.Node, code int) bool {
		clear(pids)
		for i := 1; i <= n; i++ {
			c := instance.Find(root, fmt.Sprintf("copy/%d", i))
			if c == nil || c.State != "up" || c.PID == nil || instance.Find(c, fmt.Sprintf("root@%d", i)) == nil {
				return false
			}
			pids[i] = *c.PID
		}
		return code == 0
	})
	return pids
}

// sum adds up a figure of the routers of all replicas.
func sum(root *supervisor.Node, pool string, figure func(n *supervisor.Node) *int64) (total int) {
	for i := 1; ; i++ {
		n := instance.Find(root, fmt.Sprintf("router:%s@%d", pool, i))
		if n == nil {
			return total
		}
		total += max(instance.Number(figure(n)), 0)
	}
}

func inFlight(n *supervisor.Node) *int64 { return n.InFlight }

// alive reports whether a process runs; a zombie does not.
func alive(pid int) bool {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	return err == nil && !strings.Contains(string(stat), ") Z ")
}

// TestReplicas: three processes consume and are one instance; one of them is killed in
// the middle of its tasks, and nothing is lost.
func TestReplicas(t *testing.T) {
	for _, broker := range []string{"rabbitmq", "embedded"} {
		t.Run(broker, func(t *testing.T) {
			s, queue := instance.Setup{Top: "processes: 3\n"}, "work"
			var r *instance.Queues
			if broker == "rabbitmq" {
				r, queue = instance.Begin(t)
				s.URL = r.URL
			} else {
				t.Parallel()
			}
			e := instance.NewEndpoint(t)
			s.Pools = instance.Hook(queue, e.URL, "slots: 5\nwatermarks: {high: 5}")
			a := instance.Start(t, s)
			before := replicasOf(a, 3)
			e.Hold()
			instance.PublishNumbers(t, a, "hook", 0, 60)
			e.HasBegun(t, 15)
			a.Until("five in each replica", func(root *supervisor.Node, _ int) bool {
				return instance.Number(instance.Find(root, "router:p@1").InFlight) == 5 && sum(root, "p", inFlight) == 15
			})
			one := instance.Find(mustTree(a), "root@2")
			if err := syscall.Kill(before[2], syscall.SIGKILL); err != nil {
				t.Fatal(err)
			}
			e.Release()
			e.HasDone(t, 60)
			after := replicasOf(a, 3)
			if after[2] == before[2] || after[1] != before[1] || after[3] != before[3] || one.PID == nil || *one.PID != before[2] {
				t.Errorf("processes before: %v, after: %v", before, after)
			}
			a.Until("nothing in flight", func(root *supervisor.Node, _ int) bool { return sum(root, "p", inFlight) == 0 })
			if r != nil {
				r.Holds(queue, 0)
			}
			awaitOutput(a, "inspect copy/2", "SIGKILL", "root@2")
			instance.Contains(t, a.Look(0, "events", "copy/2"), "failed", "started")
			a.Stop()
			for _, pid := range after {
				if alive(pid) {
					t.Errorf("process %d is left", pid)
				}
			}
		})
	}
}

// mustTree waits for a supervision tree in which no replica is stale.
func mustTree(a *instance.App) (root *supervisor.Node) {
	a.T.Helper()
	a.Until("all replicas answer", func(n *supervisor.Node, _ int) bool {
		root = n
		return !slices.ContainsFunc(treequery.Flat(n), func(n *supervisor.Node) bool { return n.State == "stale" })
	})
	return root
}

// awaitOutput repeats a read-only command until it succeeds and prints all texts. On a busy machine, a
// replica can miss the documented time limit for its answer.
func awaitOutput(a *instance.App, command string, texts ...string) (stdout string) {
	a.T.Helper()
	testenv.Eventually(a.T, fmt.Sprintf("%s succeeds and prints %q", command, texts), func() (bool, any) {
		r := instance.CommandIn(a.T, a.Dir, nil, nil, append(strings.Fields(command), "--socket", a.Socket)...)
		stdout = r.Stdout
		return r.Code == 0 && !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(r.Stdout, text) }), r
	})
	return stdout
}

// TestReplicasAreOperatedTogether: what an operator does goes to all replicas, or to the
// one that is named, and ids are unique.
func TestReplicasAreOperatedTogether(t *testing.T) {
	t.Parallel()
	e := instance.NewEndpoint(t)
	a := instance.Start(t, instance.Setup{HTTP: true, Top: "processes: 3\n", Pools: instance.Hook("p", e.URL, "workers: 1\nwatermarks: {high: 10}")})
	replicasOf(a, 3)
	a.Ready(200, `"pool":"p@3"`)
	e.Hold()
	instance.PublishNumbers(t, a, "hook", 0, 12)
	e.HasBegun(t, 3)
	a.Look(0, "scale", "p", "2")
	e.HasBegun(t, 6)
	a.Look(0, "scale", "p@2", "3")
	e.HasBegun(t, 7)
	root := mustTree(a)
	seen := map[string]bool{}
	for _, id := range idsOf(root) {
		if seen[id] {
			t.Errorf("two nodes are %s", id)
		}
		seen[id] = true
	}
	if !seen["p/3@2"] || seen["p/3@1"] || !seen["router:p@3"] {
		t.Errorf("ids: %v", seen)
	}
	var tasks []struct{ ID, Worker string }
	if err := json.Unmarshal([]byte(awaitOutput(a, "tasks -o json")), &tasks); err != nil || len(tasks) != 7 {
		t.Fatalf("tasks: %v, %v", tasks, err)
	}
	instance.Contains(t, a.Look(0, "cancel", tasks[0].ID), "1 job")
	a.Look(2, "cancel", "nobody@1")
	awaitOutput(a, "why router:p@1")
	awaitOutput(a, "why router:p", "router:p@1 ", "router:p@2 ", "router:p@3 ")
	awaitOutput(a, "inspect "+tasks[1].Worker)
	a.Look(0, "restart", "router:p@3")
	awaitOutput(a, "ps", "p/1@1", "copy/3")
	a.Look(2, "scale", "nobody", "3")
	instance.Contains(t, instance.CommandIn(t, a.Dir, nil, nil, "restart", "p/1", "--socket", a.Socket).Want(t, 2).Stderr, "p/1@1")
	if _, page := a.Get("/metrics"); !strings.Contains(page, `magne_workers{copy="2",pool="p"} 3`) || !strings.Contains(page, "\nmagne_up 1\n") {
		t.Errorf("metrics:\n%s", page)
	}
	a.Look(0, "pause", "p@1")
	a.UntilNode("router:p@1", "suspended", func(n *supervisor.Node) bool { return n.State == "suspended" })
	if n := instance.Find(mustTree(a), "router:p@2"); n.State == "suspended" {
		t.Error("the others are suspended, too")
	}
	a.Look(0, "resume", "p")
	e.Release()
	e.HasDone(t, 11)
	a.Stop()
}

func TestCommandsReportAReplicaThatDoesNotAnswer(t *testing.T) {
	t.Parallel()
	e := instance.NewEndpoint(t)
	pools := "recorded: {store: true, tasks: {t: {builtin: echo}}}\n" + instance.Hook("p", e.URL, "workers: 1\nwatermarks: {high: 1}")
	a := instance.Start(t, instance.Setup{Top: "processes: 2\n", Pools: pools})
	replicasOf(a, 2)
	e.Hold()
	instance.PublishNumbers(t, a, "hook", 0, 10)
	e.HasBegun(t, 2)
	command := func(code int, args ...string) instance.Result {
		t.Helper()
		return instance.CommandIn(t, a.Dir, nil, nil, append(args, "--socket", a.Socket)...).Want(t, code)
	}
	a.Look(0, "worker", "signal", "copy/1", "STOP")
	a.UntilNode("copy/1", "stale", func(n *supervisor.Node) bool { return n.State == "stale" })
	for _, c := range []struct {
		command string
		code    int
		stdout  string
	}{{"tasks", 3, "p/1@2"}, {"inspect p/1@1", 3, ""}, {"job status unknown", 2, ""}} {
		// On a busy machine, the parent or the other replica can miss its time limit too.
		testenv.Eventually(t, c.command+" names the stopped replica", func() (bool, any) {
			got := command(c.code, strings.Fields(c.command)...)
			return strings.Contains(got.Stdout, c.stdout) && strings.Contains(got.Stderr, "copy/1 did not answer"), got
		})
	}
	watch := instance.Spawn(t, a.Dir, nil, nil, "tasks", "--watch", "--socket", a.Socket)
	testenv.Eventually(t, "tasks --watch continues after a warning", func() (bool, any) {
		stderr := watch.Stderr.String()
		return strings.Count(stderr, "copy/1 did not answer") >= 2, stderr
	})
	watch.Kill()
	awaitOutput(a, "inspect p/1@2")
	a.Look(0, "worker", "signal", "copy/1", "CONT")
	awaitOutput(a, "tasks")
	e.Release()
	a.Stop()
}

// idsOf are the ids of all nodes.
func idsOf(n *supervisor.Node) []string {
	ids := []string{n.ID}
	for _, c := range n.Children {
		ids = append(ids, idsOf(c)...)
	}
	return ids
}

// TestReplicasDieWithTheirParent: kill -9 leaves no replica and no worker process of one
// behind, and what they ran returns.
func TestReplicasDieWithTheirParent(t *testing.T) {
	r, queue := instance.Begin(t)
	a := instance.Start(t, instance.Setup{URL: r.URL, Top: "processes: 3\n", Pools: fmt.Sprintf(
		"p: {queue: %s, mode: process, size: {min: 1, max: 1}, process: {command: [python3, -u, %q], env: {WORKER: %q}}}",
		queue, sleeper(t), queue)})
	pids := replicasOf(a, 3)
	workers := withVariable("WORKER=" + queue)
	if len(workers) != 3 {
		t.Fatalf("worker processes: %v", workers)
	}
	for range 3 {
		r.Task(queue, "nap", 1)
	}
	a.Until("all run", func(root *supervisor.Node, _ int) bool { return sum(root, "p", inFlight) == 3 })
	a.Kill()
	testenv.Eventually(t, "the replicas and their worker processes have exited", func() (bool, any) {
		left := withVariable("WORKER=" + queue)
		return !slices.ContainsFunc(slices.Collect(maps.Values(pids)), alive) && len(left) == 0, fmt.Sprint("replicas ", pids, ", workers ", left)
	})
	r.Holds(queue, 3)
}

// sleeper is a worker program that never ends a task.
func sleeper(t testing.TB) string {
	t.Helper()
	sdk := testenv.File(t, "sdk/python")
	testenv.Program(t, "python3")
	file := filepath.Join(t.TempDir(), "sleeper.py")
	text := fmt.Sprintf(`import sys, time
sys.path.insert(0, %q)
from magne_actors import Worker
worker = Worker()

@worker.task
def nap(*args):
    time.sleep(600)

worker.run()
`, sdk)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// withVariable are the processes that have a variable in their environment.
func withVariable(text string) (pids []string) {
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs {
		env, err := os.ReadFile(dir + "/environ")
		if err == nil && slices.Contains(strings.Split(string(env), "\x00"), text) {
			pids = append(pids, filepath.Base(dir))
		}
	}
	return pids
}

// In a graceful shutdown, running jobs finish and the tree stays available. In a forced one, all jobs return
// to the queue.
func TestReplicasStop(t *testing.T) {
	r, queue := instance.Begin(t)
	e := instance.NewEndpoint(t)
	s := instance.Setup{URL: r.URL, Top: "processes: 2\nshutdown: 10m\n", Pools: instance.Hook(queue, e.URL, "slots: 3\nwatermarks: {high: 3}")}
	a := instance.Start(t, s)
	e.Hold()
	instance.PublishNumbers(t, a, "hook", 0, 10)
	e.HasBegun(t, 6)
	a.Signal(syscall.SIGTERM)
	a.Until("both drain", func(root *supervisor.Node, _ int) bool {
		one, two := instance.Find(root, "router:p@1"), instance.Find(root, "router:p@2")
		return one != nil && two != nil && one.State == "draining" && two.State == "draining"
	})
	e.Release()
	if code := a.Wait(); code != 0 || len(e.DoneRuns()) != 6 {
		t.Errorf("warm: exit code %d, %d tasks done; want 0 and 6", code, len(e.DoneRuns()))
	}
	r.Holds(queue, 4)

	e.Hold()
	a.Again(t, s)
	e.HasBegun(t, 10)
	pids := replicasOf(a, 2)
	for _, pid := range pids { // as when a whole control group is stopped
		if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	a.Signal(syscall.SIGTERM)
	a.Says(`"signal":"terminated"}`) // wait for the parent's log line, because two simultaneous signals count as one
	a.Signal(os.Interrupt)
	if code := a.Wait(); code != 1 { // a graceful shutdown would outlast the wait
		t.Errorf("forced shutdown: got exit code %d, want 1", code)
	}
	r.Holds(queue, 4)
}

// TestReplicasReload: all replicas take a new configuration over, or none does.
func TestReplicasReload(t *testing.T) {
	t.Parallel()
	a := instance.Start(t, instance.Setup{Top: "processes: 2", Pools: "p: {queue: p, workers: 2, watermarks: {high: 20, low: 10}, tasks: {t: {builtin: echo}}}\n"})
	before := replicasOf(a, 2)
	high := func(want int) func(root *supervisor.Node, code int) bool {
		return func(root *supervisor.Node, _ int) bool {
			one, two := instance.Find(root, "router:p@1"), instance.Find(root, "router:p@2")
			return one != nil && two != nil && instance.Number(one.High) == want && instance.Number(two.High) == want
		}
	}
	a.Rewrite("high: 20", "high: 30")
	a.Rewrite("processes: 2", "processes: 3")
	for code, command := range [][]string{{"diff", "-c", a.Config}, {"reload"}} {
		if got := fmt.Sprint(a.ChangesWith(code, command...)); got != "map[:manual p:limit]" {
			t.Errorf("%v: got %s", command, got)
		}
	}
	a.Until("high is 30", high(30))
	a.Rewrite("high: 30", "high: 3O")
	a.Look(2, "reload")
	a.Signal(syscall.SIGHUP)
	a.Says("the configuration is not valid, nothing was changed")
	for line := range strings.Lines(a.Stderr.String()) {
		if strings.Contains(line, "nothing was changed") && strings.Contains(line, `"copy"`) {
			t.Errorf("a replica was told of it: %s", line)
		}
	}
	a.Rewrite("high: 3O", "high: 40")
	a.Signal(syscall.SIGHUP)
	a.Until("high is 40", high(40))
	if after := replicasOf(a, 2); after[1] != before[1] || after[2] != before[2] {
		t.Errorf("the processes are others: %v, %v", before, after)
	}
	a.Stop()
}

// TestReplicasThatCannotStart: the instance says why, as without replicas.
func TestReplicasThatCannotStart(t *testing.T) {
	r, queue := instance.Begin(t)
	pools := fmt.Sprintf("p: {queue: %s, tasks: {hello: {builtin: echo}}}", queue)
	a := instance.Launch(t, instance.Setup{URL: instance.WrongPassword(t, r.URL, "nonsense"), Top: "processes: 2", Pools: pools})
	if code := a.Wait(); code != 3 {
		t.Errorf("denied: exit code: got %d, want 3", code)
	}
	instance.Contains(t, a.Stderr.String(), "access refused by the broker", "check user, password and virtual host")
	if strings.Contains(a.Stderr.String(), "nonsense") {
		t.Error("the password is on stderr")
	}
	hash := strings.TrimSpace(instance.Command(t, strings.NewReader("a-secret-password\n"), "broker", "hash-password").Want(t, 0).Stdout)
	a = instance.Setup{Top: "processes: 2", Pools: pools}.Write(t)
	a.Process = &instance.Process{T: t}
	a.Rewrite("embedded: {", "embedded: {users: {alice: '"+hash+"'}, ")
	got := instance.CommandIn(t, a.Dir, nil, nil, "run", "-c", a.Config).Want(t, 2)
	instance.Contains(t, got.Stderr, "processes: replicas connect to the embedded broker as guest", "broker.url")
	instance.CommandIn(t, a.Dir, nil, nil, "check", "-c", a.Config).Want(t, 2)
	stdin := "version: 1\nprocesses: 2\npools: {p: {tasks: {hello: {builtin: echo}}}}"
	instance.Contains(t, instance.CommandIn(t, a.Dir, nil, strings.NewReader(stdin), "run", "-c", "-").Want(t, 2).Stderr, "comes from stdin")
}

// TestReplicasBurst: the instance ends when all replicas have found nothing more to do.
func TestReplicasBurst(t *testing.T) {
	r, queue := instance.Begin(t)
	s := instance.Setup{URL: r.URL, Top: "processes: 3", Pools: fmt.Sprintf("p: {queue: %s, tasks: {hello: {builtin: echo}}}", queue)}
	a := instance.Start(t, s)
	a.Stop()
	for range 30 {
		r.Task(queue, "hello", 1)
	}
	s.Args = []string{"--burst"}
	a.Again(t, s)
	if code := a.Wait(); code != 0 {
		t.Errorf("exit code: got %d, want 0", code)
	}
	r.Holds(queue, 0)
}

// TestProcessTable runs magne's benchmark at a tenth of its length: 100 tasks of mixed durations in 8
// processes, one at a time in each. All processes must take part. It prints the ratio to the ideal time for
// that order of tasks.
func TestProcessTable(t *testing.T) {
	t.Parallel()
	const tasks, places, unit = 100, 8, 100 * time.Millisecond
	a := instance.Start(t, instance.Setup{Top: "processes: 8", Pools: "p: {queue: p, watermarks: {high: 1}, tasks: {nap: {builtin: sleep}}}"})
	replicasOf(a, places)
	var lines strings.Builder
	var free [places]time.Duration
	rnd := rand.New(rand.NewPCG(1, 2))
	for range tasks {
		d := unit * time.Duration(durationOf(rnd.Float64()))
		fmt.Fprintf(&lines, "[%v]\n", d.Seconds())
		i := slices.Index(free[:], slices.Min(free[:]))
		free[i] += d
	}
	ideal := slices.Max(free[:])
	began := time.Now()
	instance.CommandIn(t, a.Dir, nil, strings.NewReader(lines.String()), "publish", "-c", a.Config, "--from", "-", "nap").Want(t, 0)
	settled := func(n *supervisor.Node) *int64 { return n.Settled }
	a.Until("all are done", func(root *supervisor.Node, _ int) bool { return sum(root, "p", settled) == tasks })
	took := time.Since(began)
	t.Logf("100 tasks in 8 processes: %v, the sleeps alone: %v, ratio %.3f", took.Round(time.Millisecond), ideal, took.Seconds()/ideal.Seconds())
	root := mustTree(a)
	for i := range places {
		if n := instance.Find(root, fmt.Sprintf("router:p@%d", i+1)); instance.Number(n.Settled) < 1 {
			t.Errorf("process %d has done nothing", i+1)
		}
	}
	a.Stop()
}

// durationOf is magne's mix, in seconds.
func durationOf(u float64) int {
	switch {
	case u < 0.01:
		return 10
	case u < 0.30:
		return 5
	case u < 0.50:
		return 3
	}
	return 1
}

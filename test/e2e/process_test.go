package e2e_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Mode process through the binary, with workers that do everything wrong; the
// program of the workers is testdata/bad_worker.py.

// workers is a pool of such workers, whose processes and all that these start have
// the mark in their environment.
func workers(t *testing.T, name, mark, env, more string) string {
	t.Helper()
	needProc(t)
	testenv.Program(t, "python3")
	script, err := filepath.Abs("testdata/bad_worker.py")
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%s:\n  queue: %s\n  mode: process\n  process:\n    command: [python3, -S, -u, %s]\n    env: {%s%s}\n%s",
		name, name, script, mark, env, instance.Indent(more))
}

// needProc ends a test that looks at processes as Linux shows them.
func needProc(t *testing.T) {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skipf("%s has no /proc", runtime.GOOS)
	}
}

// newMark is a variable that no other process has, as YAML.
func newMark(t *testing.T) string {
	return fmt.Sprintf(`E2E_MARK: "%s.%d"`, strings.ReplaceAll(t.Name(), "/", "."), time.Now().UnixNano())
}

// marked are the processes with a mark.
func marked(mark string) []string {
	variable := []byte(strings.ReplaceAll(strings.ReplaceAll(mark, ": ", "="), `"`, ""))
	var found []string
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs {
		env, err := os.ReadFile(dir + "/environ")
		if err == nil && slices.ContainsFunc(bytes.Split(env, []byte{0}), func(v []byte) bool { return bytes.Equal(v, variable) }) {
			line, _ := os.ReadFile(dir + "/cmdline")
			found = append(found, filepath.Base(dir)+" "+strings.ReplaceAll(string(line), "\x00", " "))
		}
	}
	return found
}

// noneMarked waits until the last one is gone.
func noneMarked(t *testing.T, mark string) {
	t.Helper()
	begun := time.Now()
	testenv.Eventually(t, "no process is left", func() (bool, any) {
		left := marked(mark)
		return len(left) == 0, left
	})
	t.Logf("no process is left after %v", time.Since(begun))
}

// TestProcessFaults: what a worker can do wrong with a task. The task is
// dead-lettered with the cause, another process runs the next one, and the server
// lives.
func TestProcessFaults(t *testing.T) {
	t.Parallel()
	faults := []struct{ task, reason, report string }{
		{"garbage", "worker_lost", "the header is not UTF-8"},
		{"half", "worker_lost", "the pipe was closed in the middle of a header"},
		{"half_body", "worker_lost", "the pipe was closed in the middle of a body"},
		{"long_header", "worker_lost", "the header is longer than 65536 bytes"},
		{"unknown_id", "worker_lost", "which was never issued"},
		{"second_hello", "worker_lost", "a second hello"},
		{"closes", "worker_lost", "the worker closed its pipe but did not exit"},
		{"exits", "worker_lost", "exit status 0"},
		{"stops", "timeout", "stopped by SIGTERM"},
		{"family", "timeout", "killed by the supervisor"},
	}
	mark := newMark(t)
	const limits = "max_lost: 1\nintensity: 100\nretry: {max_attempts: 1}\ntimeout: {hard: %v, kill_after: %v}\n"
	var pools strings.Builder
	for _, f := range append(faults, struct{ task, reason, report string }{task: "twice"}) {
		hard := testenv.Timeout // a timeout must not hide another fault
		if f.reason == "timeout" {
			hard = 3 * time.Second
		}
		killAfter := 200 * time.Millisecond
		if f.task == "stops" { // a suspended process must be scheduled before SIGTERM can end it
			killAfter = 3 * time.Second
		}
		pools.WriteString(workers(t, f.task, mark, "", fmt.Sprintf(limits, hard, killAfter)))
	}
	a := instance.Start(t, instance.Setup{Pools: pools.String()})
	for _, f := range faults {
		a.PublishTo(f.task, 1, f.task)
	}
	b := instance.Dial(t, "amqp://guest:guest@"+a.Listen+"/")
	for _, f := range faults {
		d := b.Take(instance.Dead(f.task), 1)[0]
		if got := fmt.Sprint(d.Headers["x-reason"]); got != f.reason {
			t.Errorf("%s: reason %s, want %s", f.task, got, f.reason)
		}
		instance.Contains(t, fmt.Sprint(d.Headers["x-autopsy"]), f.report)
		a.PublishTo(f.task, 1, "fine")
		a.Settled(f.task, 2)
	}
	a.PublishTo("twice", 1, "twice") // it was done: the second answer is what is wrong
	a.UntilNode("twice/1", "the process is another one", func(n *supervisor.Node) bool {
		return instance.Number(n.TasksDone) == 1 && strings.Contains(n.LastExit, "a second reply")
	})
	a.PublishTo("twice", 1, "print")
	a.Settled("twice", 2)
	instance.Contains(t, a.Look(0, "logs", "twice"), "a line", "{not a frame}")
	a.Healthy()
	a.Stop()
	noneMarked(t, mark)
}

// TestProcessKill: after kill -9 of magne-actors none of its processes is left, nor
// of what they have started in sessions of their own.
func TestProcessKill(t *testing.T) {
	t.Parallel()
	mark := newMark(t)
	a := instance.Start(t, instance.Setup{Pools: workers(t, "p", mark, "", "workers: 4")})
	a.PublishTo("p", 4, "family")
	testenv.Eventually(t, "they have families", func() (bool, any) { n := len(marked(mark)); return n >= 4*16, n })
	a.Kill()
	noneMarked(t, mark)
}

// TestProcessCrashLoop: a worker that dies right after its hello is started six
// times and parked with its messages in the queue. Its neighbour runs on.
func TestProcessCrashLoop(t *testing.T) {
	t.Parallel()
	mark := newMark(t)
	a := instance.Launch(t, instance.Setup{Pools: workers(t, "sick", mark, `, ROLE: "dies after hello"`, "") + workers(t, "well", mark, "", "")})
	a.Until("it is parked", func(root *supervisor.Node, code int) bool {
		n := instance.Find(root, "pool:sick")
		return code == 2 && n.State == "failed" && n.Detail == "parked"
	})
	root, _ := a.Tree()
	if n := instance.Find(root, "sick/1"); n.Generation > 6 || !strings.Contains(n.LastExit, "exit status 3") {
		t.Errorf("%d processes, the last one: %s", n.Generation, n.LastExit)
	}
	a.PublishTo("sick", 3, "fine")
	b := instance.Dial(t, "amqp://guest:guest@"+a.Listen+"/")
	b.Holds("sick", 3)
	a.PublishTo("well", 1, "fine")
	a.Settled("well", 1)
	instance.Contains(t, a.Look(2, "why", "pool:sick"), "exit status 3", "magne-actors restart pool:sick")
	a.Stop()
	noneMarked(t, mark)
}

// TestProcessMany: 200 processes cost descriptors, but no threads. Of the daemons that they
// start, and that end at once, none remains as a zombie.
func TestProcessMany(t *testing.T) {
	mark := newMark(t)
	pool := fmt.Sprintf("p:\n  queue: p\n  mode: process\n  workers: 200\n  process:\n    command: [sh, -c, %q]\n    env: {%s}\n",
		`(setsid true &); echo '{"t":"hello","proto":1,"concurrency":1}' >&4; read -r welcome <&3; read -r drain <&3`, mark)
	a := instance.Launch(t, instance.Setup{Pools: pool})
	allUp(a, "p", 200)
	if n := threads(a); n >= 20 {
		t.Errorf("%d threads", n)
	}
	testenv.Eventually(t, "it has 200 workers and a guard", func() (bool, any) { n := children(a); return n == 201, n })
	begun := time.Now()
	a.Stop()
	t.Logf("stopped in %v", time.Since(begun))
	noneMarked(t, mark)
}

// allUp waits until the pool has n workers that are up.
func allUp(a *instance.App, pool string, n int) {
	a.T.Helper()
	a.UntilNode("pool:"+pool, "all are up", func(p *supervisor.Node) bool {
		up := slices.DeleteFunc(slices.Clone(p.Children), func(w *supervisor.Node) bool { return w.State != "up" })
		return len(up) == n
	})
}

// threads are those of the instance.
func threads(a *instance.App) int {
	a.T.Helper()
	return len(entries(a, "task"))
}

// children is how many processes the instance has, dead ones that nobody has waited
// for included.
func children(a *instance.App) int {
	a.T.Helper()
	return len(childPIDs(a))
}

func childPIDs(a *instance.App) (pids []int) {
	a.T.Helper()
	for _, task := range entries(a, "task") {
		list, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%s/children", a.Cmd.Process.Pid, task.Name()))
		if err != nil && !os.IsNotExist(err) { // a thread may have ended
			a.T.Fatal(err)
		}
		for field := range strings.FieldsSeq(string(list)) {
			if pid, err := strconv.Atoi(field); err == nil {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}

// entries are those of a directory in /proc.
func entries(a *instance.App, dir string) []os.DirEntry {
	a.T.Helper()
	list, err := os.ReadDir(fmt.Sprintf("/proc/%d/%s", a.Cmd.Process.Pid, dir))
	if err != nil {
		a.T.Fatal(err)
	}
	return list
}

// TestProcessReload: a rolling reload while a long task runs, which ends in its old
// process; short ones go on. A program that does not start changes nothing.
func TestProcessReload(t *testing.T) {
	t.Parallel()
	mark := newMark(t)
	a := instance.Start(t, instance.Setup{Pools: workers(t, "p", mark, `, GENERATION: "one"`, "workers: 2\nwatermarks: {high: 10}\nstart_timeout: 20s")})
	b := instance.Dial(t, "amqp://guest:guest@"+a.Listen+"/")
	before := a.PIDs()
	end := filepath.Join(a.Dir, "end")
	b.Task("p", "wait", strconv.Quote(end))
	a.UntilNode("router:p", "the long task runs", func(n *supervisor.Node) bool { return instance.Number(n.Running) == 1 })
	a.Rewrite(`GENERATION: "one"`, `GENERATION: "two"`)
	if got := fmt.Sprint(a.Changes("reload")); got != "map[p:roll]" {
		t.Errorf("reload: %s", got)
	}
	for i, pid := range a.PIDs() {
		if slices.Contains(before, pid) {
			t.Errorf("slot %d still has process %d", i+1, pid)
		}
	}
	hasGeneration(a, b, "two", 1)
	if err := os.WriteFile(end, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	a.Settled("p", 2)
	if n := b.Ready(instance.Dead("p")); n != 0 {
		t.Errorf("%d dead letters: the long task was lost", n)
	}

	// Two that do not start, and the old ones stay.
	pids := a.PIDs()
	a.Rewrite("bad_worker.py]", "no_such_worker.py]")
	a.Look(1, "reload")
	if got := a.PIDs(); !slices.Equal(got, pids) {
		t.Errorf("processes %v, before %v", got, pids)
	}
	hasGeneration(a, b, "two", 3)
	a.Healthy()
	a.Stop()
	noneMarked(t, mark)
}

// hasGeneration has a task say with which environment it was run.
func hasGeneration(a *instance.App, b *instance.Queues, want string, settled int) {
	a.T.Helper()
	b.Task("p", "env", 0)
	d := b.Take(instance.Dead("p"), 1)[0]
	if got := fmt.Sprint(d.Headers["x-error"]); !strings.Contains(got, want) {
		a.T.Errorf("the task was run by generation %q, want %q", got, want)
	}
	a.Until("it is settled", func(root *supervisor.Node, _ int) bool {
		return instance.Number(instance.Find(root, "router:p").Settled) >= settled
	})
}

// TestProcessSecrets has a worker that writes its secret to every output.
func TestProcessSecrets(t *testing.T) {
	t.Parallel()
	mark := newMark(t)
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte("gehäim/\"of the process\"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	a := instance.Start(t, instance.Setup{
		Pools: workers(t, "p", mark, fmt.Sprintf("}\n    secrets: {SECRET: {file: %q}", file), ""),
		Args:  []string{"--log-level", "debug"},
	})
	b := instance.Dial(t, "amqp://guest:guest@"+a.Listen+"/")
	b.Task("p", "tell", 0)
	d := b.Take(instance.Dead("p"), 1)[0]
	a.PublishTo("p", 1, "garbage")
	a.UntilNode("p/1", "it was lost", func(n *supervisor.Node) bool { return n.LastExit != "" })
	if err := os.WriteFile(file, []byte("gehäim too\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	said := map[string]string{"the dead letter": fmt.Sprint(d.Headers, string(d.Body))}
	for _, args := range []string{"tree -o json", "inspect p/1", "inspect p/1 -o json", "why p/1", "logs", "logs -o json", "events -o json", "tasks", "diff -c " + a.Config, "reload"} {
		r := instance.CommandIn(t, a.Dir, nil, nil, append(strings.Fields(args), "--socket", a.Socket)...)
		said[args] = r.Stdout + r.Stderr
	}
	instance.Contains(t, said["logs"], "print [redacted]")
	instance.Contains(t, said["reload"], "process.secrets.SECRET changed")
	a.Stop()
	said["stderr"] = a.Stderr.String()
	for what, text := range said {
		for _, part := range []string{"geh", "of the process"} {
			if strings.Contains(text, part) {
				t.Errorf("%s: contains %q:\n%s", what, part, text)
			}
		}
	}
}

//go:build linux

package contract

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// reason is something that happens while jobs run.
type reason struct {
	name  string
	row   string         // words that identify its row in the manual's table
	begin func(*fixture) // nil for a timeout

	only    func(kind) bool                  // the kinds to which it applies; nil means all
	reaches func(k kind, worker string) bool // the workers whose tasks it stops; nil means all

	graceful    bool   // tasks get a grace period
	exits       bool   // the instance exits, and is started again
	onRabbitMQ  bool   // the job returns through the broker, so both brokers are tested
	hard        bool   // the timeout is a hard one, and each job has a process of its own
	supervision string // if not empty, the supervisors' keys, for a pool that gives up and escalates
}

func reasons() []reason {
	processes := func(k kind, _ string) bool { return k.hasProcess() }
	first := func(_ kind, worker string) bool { return worker == "p/1" }
	nobody := func(kind, string) bool { return false }
	command := func(words ...string) func(*fixture) { return func(f *fixture) { f.command(words...) } }
	escalate := func(f *fixture) { f.crash("other/1") }
	return []reason{
		{name: "shutdown", row: "graceful shutdown", begin: shutDown, graceful: true, exits: true, onRabbitMQ: true},
		{name: "second signal", row: "second signal", begin: forceShutdown, exits: true},
		{name: "signal to all", row: "every process", begin: signalAll, exits: true},
		{name: "reload", row: "`reload`", begin: reload, graceful: true},
		{name: "restart router", row: "a router", begin: command("restart", "router:p"), onRabbitMQ: true},
		{name: "restart broker", row: "`broker`", begin: command("restart", "broker")},
		{name: "escalation", row: "escalates", begin: escalate, supervision: "pools: {strategy: one_for_all}"},
		{name: "exit 70", row: "status 70", begin: escalate, supervision: "pools: {intensity: 0}, root: {intensity: 0}", exits: true},
		{name: "restart workers", row: "`restart` of a worker", begin: command("restart", "pool:p"), reaches: processes, graceful: true},
		{name: "restart one worker", row: "`restart` of a worker", begin: command("restart", "p/1"), only: kind.hasProcess, reaches: first},
		{name: "scale", row: "`scale`", begin: command("scale", "p", "1"), reaches: nobody},
		{name: "parking", row: "parked", begin: park, only: kind.hasProcess, graceful: true},
		{name: "new code", row: "`worker restart`", begin: command("worker", "restart", "p"), only: kind.hasProcess, reaches: nobody},
		{name: "timeout", row: "other timeout"},
		{name: "hard timeout", row: "hard timeout", only: kind.hasProcess, hard: true},
		{name: "cancel", row: "`job cancel`", begin: cancelAll},
	}
}

func (r reason) appliesTo(k kind) bool { return r.only == nil || r.only(k) }

// kindsInCI has the kinds that CI tests for a reason. It tests all kinds for the reasons that are not listed,
// because those reach a task in different ways.
var kindsInCI = map[string][]string{
	"second signal":      {"goroutines", "node"},
	"reload":             {"threads", "python-threads"},
	"restart router":     {"goroutines", "go"},
	"restart broker":     {"http", "node"},
	"escalation":         {"oneshot", "python-asyncio"},
	"exit 70":            {"threads", "go"},
	"restart workers":    {"goroutines", "python-asyncio"},
	"restart one worker": {"shell", "node"},
	"scale":              {"goroutines", "python-threads"},
	"parking":            {"go", "python-threads"},
	"new code":           {"node", "python-asyncio"},
	"hard timeout":       {"go", "python"},
}

func (r reason) runsInCI(k kind) bool {
	names, listed := kindsInCI[r.name]
	return !listed || slices.Contains(names, k.name)
}

func shutDown(f *fixture) {
	f.Signal(syscall.SIGTERM)
	f.Says("draining")
}

func forceShutdown(f *fixture) {
	shutDown(f)
	f.Signal(syscall.SIGINT)
}

// signalAll stops the instance as systemd does by default: the main process first, then the others, oldest first.
func signalAll(f *fixture) {
	pids := []int{f.Cmd.Process.Pid}
	children := childrenByParent()
	for i := 0; i < len(pids); i++ {
		pids = append(pids, children[pids[i]]...)
	}
	if f.kind.command != "" && len(pids) < 3 {
		f.T.Fatalf("found %d processes, want the instance, its guard and its workers", len(pids))
	}
	for _, pid := range pids {
		_ = syscall.Kill(pid, syscall.SIGTERM)
	}
}

// childrenByParent lists the guard process first, because it is the oldest child of an instance.
func childrenByParent() map[int][]int {
	children := map[int][]int{}
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs {
		pid, _ := strconv.Atoi(filepath.Base(dir))
		status, _ := os.ReadFile(dir + "/status") // the process may have ended
		command, _ := os.ReadFile(dir + "/cmdline")
		_, rest, _ := strings.Cut(string(status), "\nPPid:")
		var parent int
		_, _ = fmt.Sscan(rest, &parent)
		if strings.HasPrefix(string(command), "magne-guard") {
			children[parent] = append([]int{pid}, children[parent]...)
		} else {
			children[parent] = append(children[parent], pid)
		}
	}
	return children
}

func reload(f *fixture) {
	f.Rewrite("max_attempts: 5", "max_attempts: 6")
	f.Signal(syscall.SIGHUP)
	f.UntilNode("router:p", "the router drains or is new", func(n *supervisor.Node) bool { return !f.patient || n.State == "draining" })
}

func park(f *fixture) {
	f.Look(0, "scale", "p", strconv.Itoa(f.workers+1))
	f.crash(fmt.Sprint("p/", f.workers+1))
	if f.patient {
		testenv.Eventually(f.T, "a worker is being stopped", f.isStopping)
	}
}

func cancelAll(f *fixture) {
	for _, j := range f.jobs {
		if _, err := f.client().Jobs().Cancel(f.T.Context(), j.id); err != nil {
			f.T.Fatal(err)
		}
	}
}

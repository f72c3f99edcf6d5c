package process_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

func TestACrashInNativeCodeHasAPythonTraceback(t *testing.T) {
	testenv.Program(t, "python3")
	const script = `
import faulthandler, os, resource, signal, sys
from magne_actors import Worker
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
exec(sys.argv[1])
worker = Worker()
@worker.task
def native(name):
    print("CUDA error: out of memory", file=sys.stderr, flush=True)
    signal.raise_signal(getattr(signal, name))
    os._exit(3)
worker.run()
`
	for _, c := range []struct {
		setup, signal, explanation string
		hasTraceback               bool
	}{
		{"", "SIGSEGV", "Fatal Python error: Segmentation fault", true},
		{"", "SIGABRT", "CUDA error", true},
		{"faulthandler.enable(open(os.devnull, 'w'))", "SIGSEGV", "CUDA error", false},
		{"signal.signal(signal.SIGSEGV, lambda *_: None)", "SIGSEGV", "exit status 3", false},
	} {
		env := []string{"PYTHONPATH=" + testenv.File(t, "sdk/python"), "PATH=" + os.Getenv("PATH")}
		g := newRig(t, rigOptions{options: process.Options{Spec: process.Spec{Command: []string{"python3", "-Bc", script, c.setup}, Env: env}}})
		g.ready()
		if err := g.do("native", `"`+c.signal+`"`); err == nil {
			t.Fatalf("%+v: the task has succeeded", c)
		}
		g.await("the crash report", func() bool { return len(g.node(0).Exits) > 0 })
		n := g.node(0)
		log := strings.Join(n.Exits[0].Log, "\n")
		if strings.Contains(log, " in native") != c.hasTraceback || !strings.Contains(n.LastExit, c.explanation) {
			t.Errorf("%+v: got %q with the output:\n%s", c, n.LastExit, log)
		}
	}
}

// A worker with the Python SDK, from end to end.
func TestAPythonWorker(t *testing.T) {
	testenv.Program(t, "python3")
	sdk, err := filepath.Abs("../../sdk/python")
	if err != nil {
		t.Fatal(err)
	}
	script := filepath.Join(t.TempDir(), "worker.py")
	text := `
from magne_actors import Discard, Retry, Worker
worker = Worker()
@worker.task
def echo(text, repeat=1):
    print("this is a line of the log and nothing else", flush=True)
    assert text * repeat == "hihi"
@worker.task
def no():
    raise Discard("no width")
@worker.task
def later():
    raise Retry("rate limited", after=5)
@worker.task
def fails():
    return 1 / 0
worker.run()
`
	if err := os.WriteFile(script, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	o := process.Options{
		Pool: "mail", Tasks: []string{"echo", "fails"},
		Spec: process.Spec{Command: []string{"python3", script}, Env: []string{"PYTHONPATH=" + sdk, "PATH=" + os.Getenv("PATH")}},
	}
	g := newRig(t, rigOptions{options: o})
	g.ready()
	m := message("echo", `"hi"`)
	m.Kwargs = []byte(`{"repeat":2}`)
	if err := g.slots[0].Run(t.Context(), m); err != nil {
		t.Errorf("echo: got %v", err)
	}
	if o := task.OutcomeOf(g.do("no")); o.Kind != task.KindDiscard || o.Err.Error() != "no width" && o.Err.Error() != "Discard: no width" {
		t.Errorf("no: got %+v", o)
	}
	if o := task.OutcomeOf(g.do("later")); o.Kind != task.KindRetry || o.After.Seconds() != 5 || o.Err.Error() != "rate limited" {
		t.Errorf("later: got %+v", o)
	}
	if o := task.OutcomeOf(g.do("fails")); o.Kind != task.KindFailed || o.Err.Error() != "ZeroDivisionError: division by zero" {
		t.Errorf("fails: got %+v", o)
	}
	n := g.node(0)
	if n.State != "up" || n.Detail != "idle" || *n.TasksDone != 2 || *n.TasksFailed != 2 {
		t.Errorf("node: got %+v", n)
	}
	if err := g.do("nosuch"); !errors.Is(err, task.ErrUnknown) || !strings.HasSuffix(err.Error(), "(the worker defines echo, fails, later, no)") {
		t.Errorf("nosuch: got %v, want task.ErrUnknown with the tasks of the worker", err)
	}
	if err := g.stop(); err != nil {
		t.Error(err)
	}
}

// TestTakenBack checks that tasks that wait in the pipe behind a slow task are returned to their
// callers, and that the worker keeps running.
func TestTakenBack(t *testing.T) {
	testenv.Program(t, "python3")
	sdk, err := filepath.Abs("../../sdk/python")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	script, gate := filepath.Join(dir, "worker.py"), filepath.Join(dir, "gate")
	text := `
from magne_actors import Worker, current
worker = Worker()
@worker.task
def waits(path):
    current().progress(1, "read")
    open(path).close()  # a fifo that somebody opens for writing
@worker.task
def quick(text): pass
worker.run()
`
	if err := errors.Join(os.WriteFile(script, []byte(text), 0o600), syscall.Mkfifo(gate, 0o600)); err != nil {
		t.Fatal(err)
	}
	o := process.Options{
		Pool: "mail", Ahead: 8,
		Spec: process.Spec{Command: []string{"python3", script}, Env: []string{"PYTHONPATH=" + sdk, "PATH=" + os.Getenv("PATH")}},
	}
	g := newRig(t, rigOptions{options: o})
	g.ready()
	long := make(chan error, 1)
	for range 3 {
		g.await("it has a queue", func() bool {
			return g.do("quick", `""`) == nil && g.slots[0].Capacity() == process.Capacity{Running: 1, Queued: 8}
		})
		go func() { long <- g.do("waits", fmt.Sprintf("%q", gate)) }()
		for !strings.Contains(g.node(0).Detail, "read") { // await would take longer than the queue lasts
			runtime.Gosched()
		}
		var waiting sync.WaitGroup
		for i := range 9 {
			waiting.Go(func() {
				m := message("quick", fmt.Sprintf("%q", strings.Repeat("x", i*i*i*i*100))) // up to 400 KB
				begin := func(time.Time) { t.Error("a task behind the long one counts as begun") }
				if err := g.slots[0].Offer(t.Context(), m, begin); !errors.Is(err, process.ErrNotStarted) {
					t.Errorf("behind it: got %v", err)
				}
			})
		}
		waiting.Wait()
		open, err := os.OpenFile(gate, os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		open.Close()
		if err := <-long; err != nil {
			t.Errorf("the long one: got %v", err)
		}
		if err := g.slots[0].Run(t.Context(), message("quick", `"`+strings.Repeat("x", 100_000)+`"`)); err != nil {
			t.Errorf("after it: got %v", err)
		}
	}
	if err := g.stop(); err != nil {
		t.Error(err)
	}
}

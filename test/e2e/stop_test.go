package e2e_test

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// TestTermWhileTasksRun: what runs is finished and acked, what does not run goes
// back, and nothing that was acked runs again.
func TestTermWhileTasksRun(t *testing.T) {
	r, queue := instance.Begin(t)
	e := instance.NewEndpoint(t)
	e.Hold()
	const published, running, high = 2500, 1000, 1300
	s := instance.Setup{URL: r.URL, Pools: instance.Hook(queue, e.URL, fmt.Sprintf("workers: 4\nslots: 250\nwatermarks: {high: %d}", high))}
	a := instance.Start(t, s)
	instance.PublishNumbers(t, a, "hook", 0, published)
	a.UntilNode("router:p", "1,000 tasks running, 300 wait", func(n *supervisor.Node) bool {
		return instance.Number(n.Running) == running && instance.Number(n.InFlight) == high
	})
	e.HasBegun(t, running)
	a.Signal(syscall.SIGTERM)
	r.Holds(queue, published-running) // handed back, while the others run on
	a.Running()
	e.Release()
	if code := a.Wait(); code != 0 {
		t.Fatalf("exit code: got %d, want 0", code)
	}
	done := e.DoneRuns()
	if len(done) != running {
		t.Errorf("tasks done before the exit: got %d, want %d", len(done), running)
	}
	r.Holds(queue, published-len(done))

	// Another instance does the rest, and nothing else.
	a.Again(t, s)
	a.Settled("p", published-len(done))
	all := e.BegunRuns()
	if len(all) != published {
		t.Errorf("tasks run in the end: got %d, want %d", len(all), published)
	}
	for key, n := range all {
		if n != 1 {
			t.Errorf("task %s: run %d times, want once", key, n)
		}
	}
	a.Stop()
	if n := r.Ready(queue); n != 0 {
		t.Errorf("left in the queue: %d", n)
	}
}

// TestKill: what was published is done at least once, although the process was
// killed.
func TestKill(t *testing.T) {
	t.Parallel()
	node := testenv.SharedNode(t)
	r := instance.Dial(t, node.URL)
	queue := r.Name("")
	e := instance.NewEndpoint(t)
	const published, before = 2000, 700
	s := instance.Setup{URL: r.URL, Pools: instance.Hook(queue, e.URL, "workers: 4\nslots: 50\nwatermarks: {high: 400}")}
	a := instance.Start(t, s)
	instance.PublishNumbers(t, a, "hook", 0, before)
	e.HasDone(t, before)
	e.Hold() // some are done and perhaps not acked, some run, some wait
	instance.PublishNumbers(t, a, "hook", before, published-before)
	e.HasBegun(t, before+200)
	a.Kill()
	e.Release()
	a.Again(t, s)
	e.HasDone(t, before+300)
	a.Kill() // wherever it is
	a.Again(t, s)
	e.HasDone(t, published)
	instance.AllAcked(t, node, queue)
	a.Empty("p")
	a.Stop()
	if fi, err := os.Stat(a.Socket); err == nil {
		t.Errorf("the socket is still there: %v", fi.Mode())
	}
}

// TestSecondSignal: the second TERM or INT cancels, hands back and exits with 1.
func TestSecondSignal(t *testing.T) {
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		for _, mode := range []string{"mode: coroutine\nworkers: 2\nslots: 50", "mode: thread\nworkers: 100"} {
			t.Run(fmt.Sprintf("%v %s", sig, strings.Fields(mode)[1]), func(t *testing.T) {
				r, queue := instance.Begin(t)
				a := instance.Start(t, instance.Setup{URL: r.URL, Pools: fmt.Sprintf("p:\n  queue: %s\n  tasks: {nap: {builtin: sleep}}\n%s", queue, instance.Indent(mode))})
				const published, running = 150, 100
				instance.CommandIn(t, a.Dir, nil, nil, "publish", "-c", a.Config, "-n", fmt.Sprint(published), "nap", "600").Want(t, 0)
				a.UntilNode("router:p", "100 tasks run", func(n *supervisor.Node) bool { return instance.Number(n.Running) == running })
				a.Signal(sig)
				a.Says("graceful shutdown")
				a.Running()
				// The instance ignores the same signal for 10 ms.
				first := time.Now()
				testenv.Eventually(t, "a second signal is not a duplicate", func() bool { return time.Since(first) > 50*time.Millisecond })
				begun := time.Now()
				a.Signal(sig)
				a.Says("starting a forced shutdown")
				if code := a.Wait(); code != 1 {
					t.Errorf("exit code: got %d, want 1", code)
				}
				t.Logf("ended %v after the second signal", time.Since(begun))
				r.Holds(queue, published)
				if _, err := os.Stat(a.Socket); err == nil {
					t.Error("the socket is still there")
				}
			})
		}
	}
}

// TestShutdownTime: tasks that outlive `shutdown` are cancelled and handed back;
// that is still a stop as asked for.
func TestShutdownTime(t *testing.T) {
	r, queue := instance.Begin(t)
	a := instance.Start(t, instance.Setup{URL: r.URL, Top: "shutdown: 500ms", Pools: fmt.Sprintf("p: {queue: %s, slots: 10, tasks: {nap: {builtin: sleep}}}", queue)})
	instance.CommandIn(t, a.Dir, nil, nil, "publish", "-c", a.Config, "-n", "10", "nap", "600").Want(t, 0)
	a.UntilNode("router:p", "10 tasks run", func(n *supervisor.Node) bool { return instance.Number(n.Running) == 10 })
	a.Stop()
	r.Holds(queue, 10)
}

// TestQuit: a dump of the tree and of the goroutines, and a cold stop.
func TestQuit(t *testing.T) {
	r, queue := instance.Begin(t)
	a := instance.Start(t, instance.Setup{URL: r.URL, Pools: fmt.Sprintf("p: {queue: %s, slots: 10, tasks: {nap: {builtin: sleep}}}", queue)})
	instance.CommandIn(t, a.Dir, nil, nil, "publish", "-c", a.Config, "-n", "10", "nap", "600").Want(t, 0)
	a.UntilNode("router:p", "10 tasks run", func(n *supervisor.Node) bool { return instance.Number(n.Running) == 10 })
	a.Signal(syscall.SIGQUIT)
	if code := a.Wait(); code != 1 {
		t.Errorf("exit code: got %d, want 1", code)
	}
	dump := a.Stderr.String()
	for _, want := range []string{`"id": "router:p"`, `"running": 10`, "goroutine 1 [", "main.main()", "builtin.sleep"} {
		if !strings.Contains(dump, want) {
			t.Errorf("the dump has no %q:\n%s", want, a.Stderr.Tail())
		}
	}
	r.Holds(queue, 10)
}

// TestHup: it is answered in the log, and nothing stops. TestReload has changes.
func TestHup(t *testing.T) {
	r, queue := instance.Begin(t)
	a := instance.Start(t, instance.Setup{URL: r.URL, Pools: fmt.Sprintf("p: {queue: %s, tasks: {hello: {builtin: echo}}}", queue)})
	a.Signal(syscall.SIGHUP)
	a.Says("reloading")
	r.Task(queue, "hello", 1)
	a.Settled("p", 1)
	a.Signal(os.Interrupt)
	if code := a.Wait(); code != 0 {
		t.Errorf("exit code after INT: got %d, want 0", code)
	}
}

// TestStopOfAnInstanceThatNobodyReaps has the parent wait for the instance only after stop has returned.
func TestStopOfAnInstanceThatNobodyReaps(t *testing.T) {
	t.Parallel()
	a := instance.Setup{Pools: "p: {tasks: {hello: {builtin: echo}}}"}.Write(t)
	run := instance.Prepare(a.Dir, instance.Program(t), "run", "-c", a.Config)
	if err := run.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = run.Process.Kill() // it has exited, unless the test has failed
		_ = run.Wait()
	})
	testenv.Eventually(t, "the instance answers", func() (bool, any) {
		status, err := control.Client{Socket: a.Socket}.Status(t.Context())
		return err == nil, status
	})
	instance.Contains(t, instance.Command(t, nil, "stop", "--socket", a.Socket).Want(t, 0).Stdout, "stopped")
}

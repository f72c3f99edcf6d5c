package actors

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/test/fakebroker"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
)

const pythonWorker = `
import os, signal, sys, time
import magne_actors
app = magne_actors.Worker()

@app.task
def double(n):
    print("doubling", n)
    return 2 * n

@app.task
def suicide():
    sys.stderr.write("about to die\n")
    sys.stderr.flush()
    os.kill(os.getpid(), signal.SIGKILL)

@app.task
def wrong():
    raise ValueError("as asked")

@app.task
def nap(s):
    # A signal that arrives just before a sleep is handled only after it.
    for _ in range(round(s / 0.05)):
        time.sleep(0.05)

@app.task
def ignore(*args):
    pass

@app.task
def gate(fifo):
    open(fifo).close()

if "WAITING" in os.environ:
    import asyncio
    app.concurrency = int(os.environ["WAITING"])

    @app.task
    async def wait():
        await asyncio.Event().wait()

app.run()
`

// processRig is a System with one pool of Python workers.
func processRig(t *testing.T, change func(*Pool), more ...func(*Options)) (*rig, func() error) {
	t.Helper()
	testenv.Slow(t) // each test starts several interpreters
	testenv.Program(t, "python3")
	script := filepath.Join(t.TempDir(), "worker.py")
	if err := os.WriteFile(script, []byte(pythonWorker), 0o600); err != nil {
		t.Fatal(err)
	}
	sdk, err := filepath.Abs("../sdk/python")
	if err != nil {
		t.Fatal(err)
	}
	pool := withQueue(Pool{Mode: Process, Workers: 2, Process: &process.Options{Spec: process.Spec{
		Command: []string{"python3", script}, Env: []string{"PATH=" + os.Getenv("PATH"), "PYTHONPATH=" + sdk, "PYTHONDONTWRITEBYTECODE=1"},
	}}, Retry: Retry{MaxAttempts: 2, Backoff: supervisor.Backoff{Initial: time.Millisecond}}})
	pool.Process.StartTimeout = testenv.Timeout
	pool.Process.WriteTimeout = testenv.Timeout
	if change != nil {
		change(&pool)
	}
	r := wallRig(t, pool, more...)
	return r, r.finish
}

// wallRig returns a System that runs the pool in real time.
func wallRig(t *testing.T, pool Pool, more ...func(*Options)) *rig {
	t.Helper()
	r := &rig{t: t, broker: fakebroker.New(), result: make(chan error, 1)}
	o := Options{Dialer: r.broker, Pools: []Pool{pool}, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}
	for _, f := range more {
		f(&o)
	}
	var err error
	if r.system, err = New(o); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	r.stop = cancel
	go func() { r.result <- r.system.Run(ctx) }()
	return r
}

func (r *rig) task(id, name, args string) {
	r.broker.Put("work", broker.Publication{Body: fmt.Appendf(nil, `{"task":%q,"id":%q,"args":[%s]}`, name, id, args)})
}

// soon waits for a condition in real time.
func (r *rig) soon(what string, holds func() bool) {
	r.t.Helper()
	testenv.Eventually(r.t, what, func() (bool, any) { return holds(), r.stats() })
}

func TestPythonWorkersRunTasks(t *testing.T) {
	r, finish := processRig(t, nil)
	for i := range 200 {
		r.task(fmt.Sprint(i), "double", "4")
	}
	r.task("bad", "wrong", "")
	r.task("killer", "suicide", "")
	r.task("unknown", "nothing", "")
	r.soon("all are settled", func() bool { s := r.stats(); return s.Acked == 200 && s.DeadLettered == 3 && s.InFlight == 0 })
	reasons := map[string]string{}
	for _, d := range r.broker.Ready("dead") {
		id := d.MessageID
		if id == "" {
			id = string(d.Body)
		}
		reasons[id] = fmt.Sprint(d.Headers[job.HeaderReason])
		if d.Headers[job.HeaderReason] == reasonLost {
			a := fmt.Sprint(d.Headers[job.HeaderCrashReport])
			if !strings.Contains(a, "SIGKILL") || !strings.Contains(a, "about to die") || d.Headers[job.HeaderLost] != int64(3) {
				t.Errorf("crash report %q, lost %v", a, d.Headers[job.HeaderLost])
			}
		}
	}
	t.Log(reasons)
	if got := r.stats().Convicted; got != 1 {
		t.Errorf("got %d poison messages, want only the job that has crashed its worker", got)
	}
	for id, want := range map[string]string{"bad": reasonMaxAttempts, "killer": reasonLost, "unknown": reasonUnknownTask} {
		found := false
		for k, v := range reasons {
			found = found || strings.Contains(k, id) && v == want
		}
		if !found {
			t.Errorf("%s: no dead letter with reason %s", id, want)
		}
	}
	testenv.Eventually(t, "both are up again, and the tree shows a process", func() (bool, any) {
		n := find(r.system.Tree(), "work/1")
		return r.stats().Workers == 2 && n.Kind == "slot" && n.PID != nil, n
	})
	r.expect(finish())
}

func TestSizeFollowsTheLoad(t *testing.T) {
	r, finish := processRig(t, func(p *Pool) {
		p.Size = &Size{Min: 1, Max: 4, IdleTTL: 300 * time.Millisecond, ScaleUpAfter: 20 * time.Millisecond}
	})
	sent := 0
	r.soon("there are 4 workers", func() bool {
		for ; len(r.broker.Ready("work")) < 30; sent++ { // however long a process takes to start
			r.task(fmt.Sprint(sent), "nap", "0.1")
		}
		return r.stats().Workers == 4
	})
	r.soon("all are acked", func() bool { return r.stats().Acked == int64(sent) })
	r.soon("there is 1 worker", func() bool { return r.stats().Workers == 1 })
	r.expect(finish())
}

func TestPoolDetailsHaveWhatTheProcessesAnnounce(t *testing.T) {
	r, finish := processRig(t, func(p *Pool) {
		p.Workers = 1
		p.Process.MaxConcurrency = 10
		p.Process.Spec.Env = append(p.Process.Spec.Env, "WAITING=3")
	})
	testenv.Eventually(t, "the SDK and the concurrency are known", func() (bool, any) {
		d := r.system.PoolDetails("work")
		return strings.HasPrefix(d.SDK, "py/") && d.Concurrency == 3, d
	})
	r.expect(finish())
}

func TestRollingReplacement(t *testing.T) {
	r, finish := processRig(t, nil)
	r.soon("both are up", func() bool { return r.stats().Workers == 2 })
	pids := func() [2]int {
		return [2]int{*find(r.system.Tree(), "work/1").PID, *find(r.system.Tree(), "work/2").PID}
	}
	before := pids()
	next := r.system.pools.all()[0].Pool
	options := *next.Process
	options.Spec.Env = append(options.Spec.Env, "COLOUR=red")
	next.Process = &options
	r.expect(r.system.ReplacePool(t.Context(), next))
	after := pids()
	if before[0] == after[0] || before[1] == after[1] {
		t.Errorf("processes before %v, after %v", before, after)
	}
	if n := find(r.system.Tree(), "work/1"); *n.Restarts != 0 {
		t.Errorf("%d restarts", *n.Restarts)
	}
	r.expect(finish())
}

// TestARollingReplacementThatDoesNotGetReadyIsUndone: the processes are those of
// before, and tasks run.
func TestARollingReplacementThatDoesNotGetReadyIsUndone(t *testing.T) {
	r, finish := processRig(t, func(p *Pool) { p.Workers = 3 })
	r.soon("all are up", func() bool { return r.stats().Workers == 3 })
	// The new program starts once, and then never again.
	once := filepath.Join(t.TempDir(), "once")
	next := r.system.pools.all()[0].Pool
	options := *next.Process
	options.Spec.Command = append([]string{"sh", "-c", `mkdir "$0" && exec "$@"`, once}, options.Spec.Command...)
	next.Process = &options
	next.High = 50
	if err := r.system.ReplacePool(t.Context(), next); !errors.Is(err, ErrKept) || !strings.Contains(err.Error(), "File exists") {
		t.Errorf("replaced by what does not start: %v", err)
	}
	if high := r.stats().High; high != 3 {
		t.Errorf("high %d: not all is as before", high)
	}
	for i := range 30 {
		r.task(fmt.Sprint(i), "double", "4")
	}
	r.soon("all are acked", func() bool { s := r.stats(); return s.Acked == 30 && s.Workers == 3 })
	if o := r.system.pools.all()[0].processes.options.Load(); o.Spec.Command[0] != "python3" {
		t.Errorf("slots that are new would run %v", o.Spec.Command)
	}
	next.Process.Spec.Command = append([]string{"env"}, next.Process.Spec.Command[4:]...)
	r.expect(r.system.ReplacePool(t.Context(), next))
	if high := r.stats().High; high != 50 {
		t.Errorf("high %d after it was replaced", high)
	}
	r.expect(finish())
}

func TestTooManyProcesses(t *testing.T) {
	for _, tt := range []struct {
		mode           Mode
		slots, workers int
		ok             bool
	}{
		{Process, 4, MaxProcesses, true},
		{Process, 4, MaxProcesses + 1, false},
		{Oneshot, 4, MaxProcesses / 4, true},
		{Oneshot, 4, MaxProcesses/4 + 1, false},
		{Coroutine, 4, MaxProcesses + 1, true},
	} {
		if err := checkWorkers(&Pool{Mode: tt.mode, Slots: tt.slots}, tt.workers); (err == nil) != tt.ok {
			t.Errorf("%v: %d workers with %d slots: %v", tt.mode, tt.workers, tt.slots, err)
		}
	}
}

// TestWorkersAnswer: what a task returns in its process is the answer to its caller.
func TestWorkersAnswer(t *testing.T) {
	r, finish := processRig(t, nil)
	r.call("21", `{"task":"double","args":[21]}`)
	r.call("set", `{"task":"double","args":[1e999]}`)
	r.call("wrong", `{"task":"wrong"}`)
	r.soon("all are answered", func() bool { return r.stats().Answered == 3 })
	if diff := cmp.Diff(map[string]string{
		"c-21":    `{"id":"21","state":"done","result":42}`,
		"c-wrong": `{"id":"wrong","state":"failed","error":{"kind":"ValueError","message":"as asked","reason":"max_attempts"}}`,
		"c-set":   `{"id":"set","state":"done","error":{"kind":"result","message":"Out of range float values are not JSON compliant"}}`,
	}, r.answers()); diff != "" {
		t.Error(diff)
	}
	r.expect(finish())
}

// The caller's reply is what the program writes to fd 4.
func TestOneshotAnswers(t *testing.T) {
	r := wallRig(t, withQueue(Pool{Mode: Oneshot, Process: &process.Options{Spec: process.Spec{
		Command: []string{"sh", "-c", `echo "hello $MAGNE_TASK" >&4; echo "no result"`},
	}}}))
	r.call("1", `{"task":"world"}`)
	r.soon("it is answered", func() bool { return r.stats().Answered == 1 })
	if diff := cmp.Diff(map[string]string{"c-1": `{"id":"1","state":"done","result":"hello world"}`}, r.answers()); diff != "" {
		t.Error(diff)
	}
	r.expect(r.finish())
}

// Tasks that run in a worker process hold no goroutine, and an operator or a shutdown can still cancel
// them.
func TestTasksInAProcessHoldNoGoroutines(t *testing.T) {
	const n = 500
	before := runtime.NumGoroutine()
	r, finish := processRig(t, func(p *Pool) {
		p.Workers, p.Process.Concurrency = 1, n
		p.Process.Spec.Env = append(p.Process.Spec.Env, fmt.Sprint("WAITING=", n))
	}, func(o *Options) { o.Shutdown = time.Millisecond })
	for i := range n {
		r.task(fmt.Sprint(i), "wait", "")
	}
	r.soon("all run", func() bool { return len(r.system.Tasks()) == n })
	r.soon("their goroutines have ended", func() bool { return runtime.NumGoroutine() < before+n/2 })
	if _, err := r.system.Cancel(t.Context(), "0"); err != nil {
		t.Fatal(err)
	}
	r.soon("the cancelled one is a dead letter", func() bool { return r.stats().DeadLettered == 1 })
	_ = finish() // it reports the tasks that were cancelled
	if s := r.stats(); s.Requeued != n-1 || s.Running != 0 || len(r.broker.Ready("work")) != n-1 {
		t.Errorf("got %+v, want the other %d requeued", s, n-1)
	}
}

func TestWatchCancel(t *testing.T) {
	for _, how := range []string{"cancelled before", "cancelled afterwards", "base cancelled"} {
		synctest.Test(t, func(t *testing.T) {
			base, cancelBase := context.WithCancelCause(t.Context())
			defer cancelBase(nil)
			ctx, causes := &taskContext{base: base}, make(chan error, 2)
			if how == "cancelled before" {
				ctx.cancel(ErrCancelled)
			}
			defer ctx.WatchCancel(func() { causes <- context.Cause(ctx) })()
			switch how {
			case "cancelled afterwards":
				ctx.cancel(ErrCancelled)
			case "base cancelled":
				cancelBase(ErrCancelled)
			}
			synctest.Wait()
			if len(causes) == 0 || !errors.Is(<-causes, ErrCancelled) {
				t.Errorf("%s: got no call with the cause ErrCancelled", how)
			}
		})
	}
}

// Without the cause, a worker process is told that its job was cancelled, and a partial result then counts.
func TestWatchCancelHasTheCauseIfTheTaskHasCalledDone(t *testing.T) {
	const tasks = 20_000 // so many that watchers run while the base is still cancelling the others
	base, cancelBase := context.WithCancelCause(t.Context())
	causes := make(chan error, tasks)
	for range tasks {
		ctx := &taskContext{base: base}
		ctx.WatchCancel(func() { causes <- context.Cause(ctx) })
		ctx.Done() // as the request for a step does
	}
	cancelBase(ErrShutdown)
	wrong := 0
	for range tasks {
		if !errors.Is(<-causes, ErrShutdown) {
			wrong++
		}
	}
	if wrong > 0 {
		t.Errorf("%d of %d watchers did not get the cause ErrShutdown", wrong, tasks)
	}
}

func TestPoolTimeoutReachesAWorkerProcessAsATimeout(t *testing.T) {
	r, finish := processRig(t, func(p *Pool) {
		p.Workers = 1
		p.Timeout = time.Second
		p.Retry.MaxAttempts = 1
	})
	r.soon("the worker is up", func() bool { return r.stats().Workers == 1 })
	r.task("slow", "nap", "3600")
	r.soon("the job is a dead letter", func() bool { return len(r.broker.Ready("dead")) == 1 })
	if h := r.broker.Ready("dead")[0].Headers; h[job.HeaderReason] != reasonTimeout {
		t.Errorf("got the reason %v and the error %q, want the reason %s", h[job.HeaderReason], h[job.HeaderError], reasonTimeout)
	}
	r.expect(finish())
}

func TestPoolTimeoutUsesTheAttemptsOfAOneshot(t *testing.T) {
	testenv.Slow(t)
	r := wallRig(t, withQueue(Pool{
		Mode: Oneshot, Timeout: 500 * time.Millisecond,
		Process: &process.Options{Spec: process.Spec{Command: []string{testenv.Program(t, "sleep"), "3600"}}},
		Retry:   Retry{MaxAttempts: 2, Backoff: supervisor.Backoff{Initial: time.Millisecond}},
	}))
	r.task("slow", "nap", "")
	r.soon("the job is a dead letter", func() bool { return len(r.broker.Ready("dead")) == 1 })
	if h := r.broker.Ready("dead")[0].Headers; h[job.HeaderReason] != reasonTimeout || count(h[job.HeaderAttempt], 0) != 2 {
		t.Errorf("got the reason %v in attempt %v, want %s in attempt 2", h[job.HeaderReason], h[job.HeaderAttempt], reasonTimeout)
	}
	r.expect(r.finish())
}

package process_test

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// parks returns the supervisor Spec that a pool in magne.yaml gets by default.
func parks() supervisor.Spec {
	return supervisor.Spec{
		Intensity: 5, Period: time.Minute, OnExhausted: supervisor.Park,
		Backoff: supervisor.Backoff{Initial: 100 * time.Millisecond, Max: 30 * time.Second},
	}
}

func (g *rig) parked() bool {
	n := g.sys.Inspect("pool:mail")
	return n != nil && n.State == "failed" && n.Detail == "parked"
}

// A worker that dies right after its handshake must not be restarted in a tight loop.
func TestACrashLoopIsBounded(t *testing.T) {
	began := time.Now()
	g := newRig(t, rigOptions{options: options("dies after hello"), spec: parks()})
	g.await("parked", g.parked)
	n := g.node(0)
	if took := time.Since(began); n.Generation != 6 || took < 3*time.Second { // the five delays add up to 3.1 s
		t.Errorf("got %d processes in %v, want 6 in at least 3 s", n.Generation, took)
	}
	if !strings.Contains(n.LastError, "exit status 3") || len(n.Exits) != 5 {
		t.Errorf("got %q and %d exits", n.LastError, len(n.Exits))
	}
	if err := g.do("ok"); !errors.Is(err, process.ErrNotStarted) {
		t.Errorf("a task for a parked slot: got %v", err)
	}
}

func TestWorkersThatDoNotGetReady(t *testing.T) {
	for _, tt := range []struct {
		role   string
		why    string
		text   string
		spawns int64 // expected number of starts; 1 means that the pool is parked immediately
	}{
		{"too old", process.WhyStart, "version 99 of the protocol", 1},
		{"knows nothing", process.WhyStart, `does not define the tasks "ok"`, 1},
		{"talks too early", process.WhyProtocol, `"log" before hello`, 2},
		{"no hello", process.WhyStart, "(start_timeout is 1s)", 2},
		{"dies at import", process.WhyStart, "ImportError: smtplib2", 2},
		{"early bye", process.WhyExit, "before it had run any task", 2},
	} {
		t.Run(tt.role, func(t *testing.T) {
			t.Parallel()
			spec := parks()
			spec.Intensity = 1
			o := options(tt.role)
			o.Tasks = []string{"ok"}
			if tt.role == "no hello" {
				o.StartTimeout = time.Second
			}
			g := newRig(t, rigOptions{options: o, spec: spec})
			g.await("parked", g.parked)
			n := g.node(0)
			if n.Generation != tt.spawns || !strings.Contains(n.LastError, tt.text) || n.Exits[0].Why != tt.why {
				t.Errorf("%d processes, %q, %+v", n.Generation, n.LastError, n.Exits[0])
			}
			if tt.role == "dies at import" && n.Exits[0].Step != "import" || tt.role == "no hello" && n.Exits[0].Step != "loading the model" {
				t.Errorf("step: got %q", n.Exits[0].Step)
			}
		})
	}
}

func TestACommandThatDoesNotExist(t *testing.T) {
	spec := parks()
	spec.Intensity = 1
	o := options("worker")
	o.Spec.Command = []string{"/nowhere/worker"}
	g := newRig(t, rigOptions{options: o, spec: spec})
	g.await("parked", g.parked)
	if n := g.node(0); !strings.Contains(n.LastError, "no such file") || n.Exits[0].Text != "not started" {
		t.Errorf(`got %q, %+v, want an error with "no such file" and the exit "not started"`, n.LastError, n.Exits[0])
	}
}

// If a worker dies after it has completed a task, it is replaced immediately and the supervisor
// counts no restart.
func TestADeathAfterATaskIsNotCounted(t *testing.T) {
	spec := parks()
	spec.Intensity = 1
	g := newRig(t, rigOptions{options: options("worker"), spec: spec})
	for range 5 {
		if err := g.persist("ok"); err != nil {
			t.Fatal(err)
		}
		if err := g.do("dies"); err == nil {
			t.Fatal("the task is done")
		}
	}
	if err := g.persist("ok"); err != nil {
		t.Error(err)
	}
	if n := g.node(0); *n.Restarts != 0 || n.Generation != 6 {
		t.Errorf("%d restarts, generation %d", *n.Restarts, n.Generation)
	}
}

// When a crash is reported, the tree must no longer show the process as working.
func TestACrashedProcessIsNotShownAsUp(t *testing.T) {
	shown := make(chan *supervisor.Node, 1)
	g := newRig(t, rigOptions{options: options("worker"), onCrash: func(g *rig) { shown <- g.node(0) }})
	if err := g.persist("ok"); err != nil {
		t.Fatal(err)
	}
	g.await("up", func() bool { return g.node(0).State == "up" })
	if err := g.do("dies"); err == nil {
		t.Fatal("the task is done")
	}
	if n := <-shown; n.State != "starting" || n.PID != nil {
		t.Errorf("got the state %q and the pid %v, want starting and no pid", n.State, n.PID)
	}
}

func TestPipeline(t *testing.T) {
	o := options("worker")
	o.Pipeline = 3
	g := newRig(t, rigOptions{options: o})
	if err := g.persist("ok"); err != nil {
		t.Fatal(err)
	}
	first := make(chan error, 1)
	go func() { first <- g.do("hangs") }()
	g.await("it to begin", func() bool { return g.slots[0].Running() == 1 })
	behind := make(chan error, 3)
	for range 3 {
		go func() { behind <- g.do("ok", `"`+strings.Repeat("x", 100_000)+`"`) }()
	}
	if err := <-behind; !errors.Is(err, process.ErrNotStarted) {
		t.Errorf("one too many: got %v", err)
	}
	if n := *g.node(0).Running; n != 1 || len(behind) > 0 {
		t.Errorf("got %d running and %d more answers, want 1 and 0", n, len(behind))
	}
	if err := g.slots[0].Kill(); err != nil {
		t.Error(err)
	}
	err := <-first
	if lost, ok := errors.AsType[*process.LostError](err); !ok || lost.Why != process.WhyOperator {
		t.Errorf("the first: got %v", err)
	}
	for range 2 {
		if err := <-behind; !errors.Is(err, process.ErrNotStarted) {
			t.Errorf("behind it: got %v", err)
		}
	}
}

func TestOffer(t *testing.T) {
	g := newRig(t, rigOptions{options: options("worker")})
	g.ready()
	m, begun := message("ok"), 0
	count := func(time.Time) { begun++ }
	if err := g.slots[0].Offer(t.Context(), m, count); err != nil || begun != 1 {
		t.Errorf("got %v and %d begun, want no error and 1", err, begun)
	}
	m.Expires = time.Now()
	if err := g.slots[0].Offer(t.Context(), m, count); !errors.Is(err, process.ErrTakenBack) || begun != 1 {
		t.Errorf("an expired task: got %v and %d begun, want ErrTakenBack and still 1", err, begun)
	}
}

func TestRecycleByTasks(t *testing.T) {
	o := options("worker")
	o.Recycle.MaxTasks = 10
	g := newRig(t, rigOptions{options: o})
	tasks := int64(0)
	for ; g.node(0).Generation < 4; tasks++ {
		if err := g.persist("ok"); err != nil {
			t.Fatal(err)
		}
	}
	if n := g.node(0); *n.Restarts != 0 || *n.TasksDone != tasks || tasks < 30 {
		t.Errorf("%d restarts, %d of %d done", *n.Restarts, *n.TasksDone, tasks)
	}
}

func TestProcessIsReplacedForMemoryLifetimeOrOnRequest(t *testing.T) {
	for name, change := range map[string]func(*process.Options){
		"grow": func(o *process.Options) { o.Recycle.MaxRSS = 100 << 20 },
		"ok":   func(o *process.Options) { o.Recycle.Lifetime = 100 * time.Millisecond },
		"bye":  func(*process.Options) {},
	} {
		t.Run(name, func(t *testing.T) {
			o := options("worker")
			change(&o)
			g := newRig(t, rigOptions{options: o})
			if err := g.persist("ok"); err != nil {
				t.Fatal(err)
			}
			if err := g.persist(name); err != nil {
				t.Fatal(err)
			}
			g.await("a second process", func() bool { return g.node(0).Generation >= 2 })
			if err := g.persist("ok"); err != nil {
				t.Error(err)
			}
			if n := g.node(0); *n.Restarts != 0 {
				t.Errorf("%d restarts", *n.Restarts)
			}
		})
	}
}

func TestRecycleAndReplace(t *testing.T) {
	g := newRig(t, rigOptions{options: options("worker")})
	g.ready()
	// A task that runs meanwhile is finished by the old process.
	slow := make(chan error, 1)
	release := g.hold(t.Context(), slow)
	if err := g.slots[0].Recycle(t.Context()); err != nil {
		t.Fatal(err)
	}
	g.await("the task of the old process counts", func() bool { return *g.node(0).Running == 1 && g.node(0).Task == "" })
	if err := g.do("ok"); err != nil {
		t.Errorf("beside it: got %v", err)
	}
	release()
	if err := <-slow; err != nil {
		t.Errorf("the slow one: got %v", err)
	}

	// A replacement that never becomes ready changes nothing.
	pid := g.pid()
	bad := options("too old")
	bad.Host = g.host
	if err := g.slots[0].Replace(t.Context(), bad); err == nil || !strings.Contains(err.Error(), "version 99") || !strings.Contains(err.Error(), "the old one keeps running") {
		t.Errorf(`got %v, want an error with "version 99" and "the old one keeps running"`, err)
	}
	never := options("no hello")
	never.Host = g.host
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := g.slots[0].Replace(ctx, never); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want context.DeadlineExceeded", err)
	}
	if err := g.do("ok"); err != nil || g.pid() != pid {
		t.Errorf("after it: got %v, and another process: %v", err, g.pid() != pid)
	}

	// A successful replacement has the new environment, and so do later processes.
	good := options("worker")
	good.Host = g.host
	good.Spec.Env = append(good.Spec.Env, "VERSION=2")
	if err := g.slots[0].Replace(t.Context(), good); err != nil {
		t.Fatal(err)
	}
	if err := g.slots[0].Kill(); err != nil {
		t.Fatal(err)
	}
	if err := g.persist("env"); err == nil || !strings.Contains(err.Error(), "VERSION=2") {
		t.Errorf("environment: got %v", err)
	}
}

// A drained worker may finish its tasks, and is stopped by force if it does not.
func TestDrain(t *testing.T) {
	g := newRig(t, rigOptions{options: options("worker")})
	g.ready()
	slow := make(chan error, 1)
	release := g.hold(t.Context(), slow)
	release()
	if err := g.stop(); err != nil {
		t.Error(err)
	}
	if err := <-slow; err != nil {
		t.Errorf("got %v, want no error", err)
	}
	if err := g.do("ok"); !errors.Is(err, process.ErrNotStarted) {
		t.Errorf("after it: got %v", err)
	}
	if err := g.slots[0].Kill(); !errors.Is(err, os.ErrProcessDone) {
		t.Errorf("kill: got %v", err)
	}
	if err := g.slots[0].Signal(syscall.SIGHUP); !errors.Is(err, os.ErrProcessDone) {
		t.Errorf("signal: got %v", err)
	}

	o := options("drains for ever")
	o.DrainTimeout = 100 * time.Millisecond
	g = newRig(t, rigOptions{options: o})
	g.ready()
	go func() { slow <- g.do("sleep", "60000") }()
	g.await("busy", func() bool { return g.node(0).Task != "" })
	if err := g.stop(); err != nil {
		t.Error(err)
	}
	if lost, ok := errors.AsType[*process.LostError](<-slow); !ok || lost.Why != process.WhyShutdown {
		t.Errorf("got %v, want a LostError with WhyShutdown", lost)
	}
}

func TestSeveralTasksAtATime(t *testing.T) {
	o := options("several")
	o.Concurrency = 3
	g := newRig(t, rigOptions{options: o})
	g.ready()
	var wg sync.WaitGroup
	for range 3 {
		wg.Go(func() {
			for range 200 {
				if err := g.do("ok"); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
}

func TestTheFrameAndTheEnvironment(t *testing.T) {
	o := options("worker")
	o.Spec.Env = append(o.Spec.Env, "MAGNE_POOL=not this one")
	o.Timeout.Hard = time.Minute
	g := newRig(t, rigOptions{options: o})
	g.ready()
	m := &task.Message{ID: "7", Name: "frame", Queue: "q", Attempt: 2, Args: []byte(`[1]`), Kwargs: []byte(`{"a":2}`), Headers: map[string]string{"trace": "x"}}
	want := `frame: frame application/json {"args":[1],"kwargs":{"a":2}} attempt 2 true map["magne-id":"7" "magne-queue":"q" "trace":"x"]`
	if err := g.slots[0].Run(t.Context(), m); err == nil || err.Error() != want {
		t.Errorf("got %v\nwant %s", err, want)
	}
	var ours []string
	for line := range strings.Lines(g.do("env").Error()) {
		name, _, _ := strings.Cut(line, "=")
		if random := []string{"MAGNE_COOKIE", "MAGNE_SCOPE", "MAGNE_FD_INODE", "MAGNE_FALLBACK_SOCKET"}; strings.HasPrefix(name, "MAGNE_") && !slices.Contains(random, name) {
			ours = append(ours, strings.TrimSpace(line))
		}
	}
	slices.Sort(ours)
	if d := cmp.Diff([]string{"MAGNE_ACCEPTS_QUEUES=1", "MAGNE_FD_IN=3", "MAGNE_FD_OUT=4", "MAGNE_GEN=1", "MAGNE_MAX_CONCURRENCY=1", "MAGNE_POOL=mail", "MAGNE_PROTO=1", "MAGNE_SLOT=mail/1"}, ours); d != "" {
		t.Error(d)
	}
}

func TestLogs(t *testing.T) {
	log := newLogBuffer()
	o := options("several")
	o.Logger, o.Secrets = slog.New(slog.NewJSONHandler(log, nil)), []string{"hunter22"}
	g := newRig(t, rigOptions{options: o})
	g.ready()
	pid := g.pid()
	if err := g.do("logs"); err != nil {
		t.Error(err)
	}
	if err := g.stop(); err != nil {
		t.Error(err)
	}
	var frame, line, warning map[string]any
	for _, r := range log.records(t) {
		delete(r, "time")
		switch r["msg"] {
		case "the password is [redacted]":
			frame = r
		case "json line":
			line = r
		}
		if r["program"] != nil {
			warning = r
		}
	}
	if warning["program"] != float64(3) || warning["concurrency"] != float64(1) || warning["pool"] != "mail" {
		t.Errorf("of the concurrency: %v", warning)
	}
	want := map[string]any{
		"level": "WARN", "msg": "the password is [redacted]", "pool": "mail", "slot": "mail/1", "pid": float64(pid),
		"task": "logs", "task_id": "id-logs", "fields": map[string]any{"page": float64(4)},
	}
	if d := cmp.Diff(want, frame); d != "" {
		t.Errorf("frame:\n%s", d)
	}
	want = map[string]any{
		"level": "ERROR", "msg": "json line", "pool": "mail", "slot": "mail/1", "pid": float64(pid),
		"stream": "stdout", "fields": map[string]any{"n": float64(1)},
	}
	delete(line, "task_id") // the task may be over when its line is read
	if d := cmp.Diff(want, line); d != "" {
		t.Errorf("line:\n%s", d)
	}
}

// TestFloods checks that every line dropped by the rate limit is counted: in the tree while the
// process runs, and in the log after it has exited.
func TestFloods(t *testing.T) {
	const prints, times = 2000, 10 // lines of one "print"; "logs", a line and a frame each
	log := newLogBuffer()
	o := options("worker")
	o.Logger = slog.New(slog.NewJSONHandler(log, nil))
	o.Log = process.Log{Rate: 1e-9, Burst: 3}
	g := newRig(t, rigOptions{options: o})
	for range times {
		if err := g.persist("logs"); err != nil {
			t.Fatal(err)
		}
	}
	if err := g.do("print"); err != nil {
		t.Error(err)
	}
	g.await("all are counted", func() bool { return g.node(0).LogDropped == prints+2*times-2*3 })
	if err := g.stop(); err != nil {
		t.Error(err)
	}
	records := log.records(t)
	if logged, left := counted(records, "lines"); logged != 3 || logged+left != prints+times {
		t.Errorf("%d lines are in the log and %d are said to be left out of %d", logged, left, prints+times)
	}
	if _, left := counted(records, "frames"); left != times-3 {
		t.Errorf("%d frames are said to be left out, want %d", left, times-3)
	}
}

func TestInspect(t *testing.T) {
	o := options("worker")
	setCancelGrace(&o, 200*time.Millisecond)
	o.Timeout.KillAfter = testenv.Timeout // the worker exits when it has printed its stacks
	o.Timeout.DumpSignal = syscall.SIGQUIT
	g := newRig(t, rigOptions{options: o})
	if err := g.persist("ok"); err != nil {
		t.Fatal(err)
	}
	if n := g.node(0); n.State != "up" || n.Detail != "idle" || *n.PID == 0 || n.Generation != 1 || *n.TasksDone != 1 || n.LastExit != "" {
		t.Errorf("idle: got %+v", n)
	}
	if err := g.do("future"); err != nil {
		t.Error(err)
	}
	if n := g.node(0); n.Detail != "idle, 1 frames late or unknown" {
		t.Errorf("after an unknown frame: got %q", n.Detail)
	}
	g.await("a sample", func() bool { return g.node(0).RSS > 1<<20 })
	done := make(chan error, 1)
	ctx, cancel := context.WithCancelCause(t.Context())
	go func() { done <- g.slots[0].Run(ctx, message("hangs")) }()
	g.await("busy", func() bool { return strings.HasPrefix(g.node(0).Detail, "busy hangs") })
	if n := g.node(0); n.Task != "id-hangs" || n.TaskSince == nil || time.Since(*n.TaskSince) > testenv.Timeout {
		t.Errorf("busy: got %+v", n)
	}
	g.awaitHang() // it now ignores SIGTERM, which could cut its stacks short
	cancel(context.DeadlineExceeded)
	if err := <-done; err == nil || !strings.Contains(err.Error(), "timeout") {
		t.Errorf(`got %v, want an error with "timeout"`, err)
	}
	g.await("its end", func() bool { return g.node(0).LastExit != "" })
	n := g.node(0)
	e := n.Exits[0]
	if e.Why != "timeout" || e.Task != "id-hangs" || e.For < 200*time.Millisecond || e.MaxRSS < 1<<20 || e.PID == 0 {
		t.Errorf("exit: got %+v", e)
	}
	if !strings.Contains(strings.Join(e.Log, "\n"), "goroutine ") {
		t.Errorf("no stacks in the log: %q", e.Log)
	}
	for _, c := range g.sys.Snapshot().Children[0].Children {
		if c.Exits != nil || c.LastExit == "" {
			t.Errorf("in the tree: got %+v", c)
		}
	}
	if _, err := json.Marshal(n); err != nil {
		t.Error(err)
	}
}

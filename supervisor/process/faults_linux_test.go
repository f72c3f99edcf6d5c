package process_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
)

// A worker misbehaves in various ways during a task. Each time, Run must return, the process and its
// descendants must be gone, and the slot must have a new process that works.
func TestFaultsInATask(t *testing.T) {
	before := descriptors(t)
	for _, tt := range []struct {
		task string
		why  string // expected LostError.Why; "" if the task succeeds
		text string // expected in the error
		soon func(*process.Options)
	}{
		{task: "garbage", why: process.WhyProtocol, text: `what is this`},
		{task: "not JSON", why: process.WhyProtocol, text: "Traceback"},
		{task: "long header", why: process.WhyProtocol, text: "the header is longer than 65536 bytes"},
		{task: "long body", why: process.WhyProtocol, text: "the body has 1073741824 bytes"},
		{task: "half a frame", why: process.WhyProtocol, text: "the pipe was closed in the middle of a header"},
		{task: "half a body", why: process.WhyProtocol, text: "the pipe was closed in the middle of a body"},
		{task: "unknown id", why: process.WhyProtocol, text: "was never issued"},
		{task: "second hello", why: process.WhyProtocol, text: "a second hello"},
		{task: "two replies"},
		{task: "closes its pipe", why: process.WhyProtocol, text: "closed its pipe"},
		{task: "stops", why: process.WhyTimeout, text: "stopped by", soon: func(o *process.Options) { o.Timeout.KillAfter = testenv.Timeout }},
		{task: "stops", why: process.WhyWatchdog, text: "sent no heartbeat or other frame for", soon: func(o *process.Options) { o.Watchdog = 100 * time.Millisecond }},
		{task: "dies", why: process.WhyExit, text: "killed by SIGKILL"},
		{task: "exits", why: process.WhyExit, text: "exit status 0"},
		{task: "says a half", why: process.WhyExit, text: "exit status 1"},
		{task: "hangs", why: process.WhyTimeout, text: "the job did not stop at its timeout, and had run for"},
		{task: "hangs with a family", why: process.WhyTimeout, text: "killed by the supervisor"},
		{task: "grows and grows", why: process.WhyMemory, text: "hard limit of 100 MiB", soon: func(o *process.Options) { o.Recycle.MaxRSSHard = 100 << 20 }},
		{task: "print"},
		{task: "progress"},
	} {
		t.Run(tt.task, func(t *testing.T) {
			t.Parallel()
			o := options("first has heartbeats", t.Name())
			setCancelGrace(&o, 200*time.Millisecond)
			mark := "PROCESS_TEST=" + t.Name() + strconv.Itoa(os.Getpid())
			o.Spec.Env = append(o.Spec.Env, mark)
			if tt.soon != nil {
				tt.soon(&o)
			}
			g := newRig(t, rigOptions{options: o})
			g.ready()
			if o.Watchdog == 0 { // a healthy task could miss the short limit too
				if err := g.persist("ok"); err != nil {
					t.Fatalf("before: %v", err)
				}
			}
			pid := g.pid()
			err := g.runFault(tt.task, tt.why)
			lost, _ := errors.AsType[*process.LostError](err)
			switch {
			case tt.why == "" && err != nil:
				t.Errorf("got %v, want no error", err)
			case tt.why != "" && (lost == nil || lost.Why != tt.why || !strings.Contains(err.Error(), tt.text)):
				t.Errorf("got %v, want %s and %q", err, tt.why, tt.text)
			}
			if tt.why != "" || tt.task == "two replies" {
				g.await("another process", func() bool { n := g.node(0); return n.PID != nil && *n.PID != pid })
			}
			if err := g.persist("ok"); err != nil {
				t.Errorf("after: %v", err)
			}
			if err := g.stop(); err != nil {
				t.Error(err)
			}
			if left := marked(mark); len(left) > 0 {
				t.Errorf("left behind: %v", left)
			}
		})
	}
	t.Cleanup(func() {
		if after := descriptors(t); after > before {
			t.Errorf("%d descriptors, before %d", after, before)
		}
	})
}

// runFault runs a task that misbehaves. If the task is to time out, its deadline passes only when it hangs.
func (g *rig) runFault(name, why string) error {
	g.t.Helper()
	if why != process.WhyTimeout {
		return g.do(name)
	}
	ctx, cancel := context.WithCancelCause(g.t.Context())
	result := make(chan error, 1)
	go func() { result <- g.slots[0].Run(ctx, message(name)) }()
	g.awaitHang()
	cancel(context.DeadlineExceeded)
	return <-result
}

// marked returns the running processes that have the variable in their environment.
func marked(variable string) []string {
	var found []string
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs {
		env, err := os.ReadFile(dir + "/environ")
		if err == nil && slices.ContainsFunc(bytes.Split(env, []byte{0}), func(v []byte) bool { return string(v) == variable }) {
			line, _ := os.ReadFile(dir + "/cmdline")
			found = append(found, filepath.Base(dir)+" "+strings.ReplaceAll(string(line), "\x00", " "))
		}
	}
	return found
}

// A task that is too large for a frame never reaches the worker.
func TestATaskThatDoesNotFit(t *testing.T) {
	o := options("worker")
	o.MaxBody = 1000
	g := newRig(t, rigOptions{options: o})
	g.ready()
	pid := g.pid()
	err := g.do("ok", `"`+strings.Repeat("x", 1000)+`"`)
	if task.OutcomeOf(err).Kind != task.KindDiscard || !strings.Contains(err.Error(), "over the limit") {
		t.Errorf("body: got %v", err)
	}
	m := message("ok")
	m.Headers = map[string]string{"trace": strings.Repeat("x", 70_000)}
	err = g.slots[0].Run(t.Context(), m)
	if task.OutcomeOf(err).Kind != task.KindDiscard || !strings.Contains(err.Error(), "the header has") {
		t.Errorf("header: got %v", err)
	}
	if err := g.do("ok"); err != nil {
		t.Errorf("after: %v", err)
	}
	if g.pid() != pid {
		t.Error("the worker was replaced for what was no fault of it")
	}
}

// If a worker exits after a reply while the next task is unread in its pipe, that task counts as not
// started.
func TestAnUnreadTask(t *testing.T) {
	o := options("several")
	o.Concurrency = 2
	g := newRig(t, rigOptions{options: o})
	g.ready()
	first := make(chan error, 1)
	go func() { first <- g.do("is done and exits") }()
	g.await("it runs", func() bool { return strings.Contains(g.node(0).Progress, "it is read") })
	if err := g.do("ok"); !errors.Is(err, process.ErrNotStarted) {
		t.Errorf("the next one: got %v, want %v", err, process.ErrNotStarted)
	}
	if err := <-first; err != nil {
		t.Error(err)
	}
}

// If this program has no descriptors left, the start is retried until it has, and that does not count
// as a failure.
func TestNoDescriptors(t *testing.T) {
	log := newLogBuffer()
	o := options("worker")
	o.Logger = slog.New(slog.NewJSONHandler(log, nil))
	g := newRig(t, rigOptions{options: o, spec: supervisor.Spec{Intensity: 1, Period: time.Hour}})
	single := process.NewOneshot(process.Options{Pool: "p", Host: g.host, Logger: o.Logger, Spec: process.Spec{Command: []string{"/bin/true"}}})
	g.ready()
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	none := unix.Rlimit{Cur: 3, Max: limit.Max}
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &none); err != nil {
		t.Fatal(err)
	}
	enough := sync.OnceFunc(func() {
		if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
			t.Error(err)
		}
	})
	defer enough()
	result := make(chan error, 1)
	go func() { result <- single.Run(t.Context(), message("x")) }()
	if err := g.slots[0].Kill(); err != nil {
		t.Fatal(err)
	}
	log.await(t, "the process of a job cannot be started now")
	g.await("the slot waits", func() bool { return strings.Contains(g.node(0).Step, "too many open files") })
	enough()
	g.ready()
	if err := <-result; err != nil {
		t.Errorf("the task with a process of its own: %v", err)
	}
}

// A worker that does not read its full pipe is stopped after the write timeout, without waiting for
// the hard timeout.
func TestASlowReader(t *testing.T) {
	o := options("deaf")
	o.WriteTimeout = 100 * time.Millisecond
	g := newRig(t, rigOptions{options: o})
	g.ready()
	err := g.do("ok", `"`+strings.Repeat("x", 1<<20)+`"`)
	lost, _ := errors.AsType[*process.LostError](err)
	if lost == nil || lost.Why != process.WhyHung {
		t.Errorf("got %v, want a LostError with WhyHung", err)
	}
}

// A task keeps its process from reading, as one that holds Python's GIL does, while further tasks fill the pipe.
func TestAFullPipe(t *testing.T) {
	large := `"` + strings.Repeat("x", 1<<20) + `"`
	run := func(t *testing.T, o process.Options, first string, args ...string) (firstErr, largeErr error) {
		t.Helper()
		o.Concurrency = 3
		o.WriteTimeout = 50 * time.Millisecond
		g := newRig(t, rigOptions{options: o})
		g.ready()
		result := make(chan error, 1)
		go func() { result <- g.do(first, args...) }()
		g.await("the first task has been sent", func() bool { return g.slots[0].Running() == 1 || len(result) > 0 })
		if first != "ok" {
			g.await("the first task has been read", func() bool { return g.node(0).Progress != "" })
		}
		largeErr = g.do("ok", large)
		return <-result, largeErr
	}
	why := func(err error) string {
		if lost, ok := errors.AsType[*process.LostError](err); ok {
			return lost.Why
		}
		return fmt.Sprint(err)
	}
	t.Run("a busy worker is spared", func(t *testing.T) {
		o := options("several")
		o.Watchdog = time.Hour
		if first, large := run(t, o, "is busy"); first != nil || large != nil {
			t.Errorf("got %v and %v, want both tasks to succeed", first, large)
		}
	})
	t.Run("its timeout still applies", func(t *testing.T) {
		o := options("several")
		o.Timeout.Soft = 500 * time.Millisecond
		o.PingInterval = 500 * time.Millisecond
		if first, _ := run(t, o, "hangs"); why(first) != process.WhyHung {
			t.Errorf("got %v, want a worker that is lost as hung", first)
		}
	})
	t.Run("a worker that has read no task hangs", func(t *testing.T) {
		if first, _ := run(t, options("deaf with several"), "ok"); why(first) != process.WhyHung {
			t.Errorf("got %v, want a worker that is lost as hung", first)
		}
	})
}

// An idle worker that does not reply to pings is stopped.
func TestADeafWorker(t *testing.T) {
	o := options("deaf")
	o.PingInterval = 50 * time.Millisecond
	g := newRig(t, rigOptions{options: o})
	g.await("a worker lost as hung", func() bool {
		exits := g.node(0).Exits
		return len(exits) > 0 && exits[0].Why == process.WhyHung
	})
}

func TestCancel(t *testing.T) {
	o := options("worker")
	setCancelGrace(&o, testenv.Timeout)
	g := newRig(t, rigOptions{options: o})
	g.ready()
	ctx, cancel := context.WithCancelCause(t.Context())
	result := make(chan error, 1)
	release := g.hold(ctx, result)
	cancel(context.DeadlineExceeded)
	release()
	if err := <-result; err != nil {
		t.Errorf("a worker that does not listen, and finishes nevertheless: got %v", err)
	}
	ctx2, cancel2 := context.WithCancel(t.Context())
	cancel2()
	if err := g.slots[0].Run(ctx2, message("ok")); !errors.Is(err, process.ErrNotStarted) {
		t.Errorf("a context that is done: got %v", err)
	}
}

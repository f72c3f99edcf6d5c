package process_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor/process"
)

// launcher starts its arguments as npm and tsx do: as a child that gets only stdin, stdout and stderr.
const launcher = `
const [program, ...args] = process.argv.slice(1)
process.exit(require('node:child_process').spawnSync(program, args, { stdio: 'inherit' }).status ?? 1)`

const nodeWorker = `
const { Worker, current } = require(process.env.SDK + '/node')
const worker = new Worker()
worker.step('loading')
worker.task('pid', () => { throw new Error(String(process.pid)) })
worker.task('echo', (text) => text)
worker.task('crash', () => process.exit(7))
worker.run({ close: () => require('node:fs').writeFileSync('closed', '') })`

// launched starts a pool whose worker runs behind the launcher. It returns the pool and the worker's
// working directory.
func launched(t *testing.T, command ...string) (*rig, string) {
	t.Helper()
	dir := t.TempDir()
	o := process.Options{Pool: "mail", ExitTimeout: testenv.Timeout, Spec: process.Spec{
		Command: append([]string{testenv.Program(t, "node"), "-e", launcher}, command...), Dir: dir,
		Env: []string{"SDK=" + testenv.File(t, "sdk"), "PYTHONPATH=" + testenv.File(t, "sdk/python"), "PATH=" + os.Getenv("PATH")},
	}}
	setCancelGrace(&o, testenv.Timeout)
	g := newRig(t, rigOptions{options: o})
	g.ready()
	return g, dir
}

func TestNodeWorkerBehindALauncher(t *testing.T) {
	temporary, err := os.MkdirTemp("", "") //nolint:usetesting // the path of t.TempDir can be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(temporary) })
	t.TempDir() // creates the test's own directory before TMPDIR changes
	t.Setenv("TMPDIR", temporary)
	g, dir := launched(t, "node", "-e", nodeWorker)
	if left, err := os.ReadDir(temporary); len(left) > 0 || err != nil {
		t.Errorf("temporary files after the start: got %v and %v, want none", left, err)
	}
	if err := g.do("echo", strconv.Quote(strings.Repeat("a", 2<<20))); err != nil {
		t.Errorf("a task larger than the socket's buffer: %v", err)
	}
	if err := g.do("crash"); err == nil {
		t.Error("a crash: got no error")
	}
	text := g.persist("pid").Error()
	pid, err := strconv.Atoi(strings.TrimPrefix(text, "Error: "))
	if err != nil || pid == g.pid() {
		t.Fatalf("got %q, want the pid of a child of %d", text, g.pid())
	}
	if err := g.stop(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "closed")); err != nil {
		t.Errorf("the worker has not shut down gracefully: %v", err)
	}
	if err := syscall.Kill(pid, 0); !errors.Is(err, syscall.ESRCH) {
		t.Errorf("the worker after the shutdown: got %v, want ESRCH", err)
	}
}

const pythonWorker = `
import pathlib, time
from magne_actors import Cancelled, Worker
worker = Worker()
@worker.task
def waits():
    try:
        pathlib.Path("started").touch()
        while True:  # a signal that arrives just before a sleep is handled only after it
            time.sleep(0.05)
    except Cancelled:
        pathlib.Path("cancelled").touch()
        raise
@worker.task
def nothing():
    pass
worker.run()`

// A plain Python task notices a cancellation only through a signal, which the launcher would not pass on.
func TestPythonWorkerBehindALauncher(t *testing.T) {
	g, dir := launched(t, testenv.Program(t, "python3"), "-B", "-c", pythonWorker)
	exists := func(name string) func() bool {
		return func() bool { _, err := os.Stat(filepath.Join(dir, name)); return err == nil }
	}
	if err := g.do("nothing"); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- g.slots[0].Run(ctx, message("waits")) }()
	g.await("the task has started", exists("started"))
	cancel()
	if err := <-done; err == nil {
		t.Error("a cancelled task: got no error")
	}
	g.await("the task has been cancelled", exists("cancelled"))
}

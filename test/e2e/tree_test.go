package e2e_test

import (
	"fmt"
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/supervisor"
)

// The command tree answers while every worker is stuck in a task.
func TestTreeWhileBlocked(t *testing.T) {
	r, queue := instance.Begin(t)
	e := instance.NewEndpoint(t)
	e.Hold()
	s := instance.Setup{URL: r.URL, Pools: instance.Hook(queue, e.URL, "mode: thread\nworkers: 4\nwatermarks: {high: 10, low: 5}")}
	a := instance.Start(t, s)
	instance.PublishNumbers(t, a, "hook", 0, 20)
	e.HasBegun(t, 4)
	a.UntilNode("router:p", "4 tasks running, 6 wait, paused", func(n *supervisor.Node) bool {
		return instance.Number(n.Running) == 4 && instance.Number(n.InFlight) == 10 && instance.Number(n.Queued) == 6 && *n.Paused && n.State == "paused"
	})
	root, code := a.Tree()
	if code != 0 { // a pool that pauses at its watermark is healthy
		t.Errorf("exit code of tree: got %d, want 0", code)
	}
	for i := range 4 {
		id := fmt.Sprintf("p/%d", i+1)
		if n := instance.Find(root, id); n == nil || instance.Number(n.Running) != 1 {
			t.Errorf("worker %s: got %+v, want 1 running", id, n)
		}
	}
	text := instance.CommandIn(t, a.Dir, nil, nil, "tree", "--socket", a.Socket).Want(t, 0).Stdout
	for _, want := range []string{"router:p", "p/4", "10 (10/5)", "full"} {
		if !strings.Contains(text, want) {
			t.Errorf("tree has no %q:\n%s", want, text)
		}
	}
	e.Release()
	a.Settled("p", 20)
	a.Stop()
}

// TestSocket: only its owner may open it, a second instance leaves it alone, and
// it is gone afterwards.
func TestSocket(t *testing.T) {
	r, queue := instance.Begin(t)
	s := instance.Setup{URL: r.URL, Pools: fmt.Sprintf("p: {queue: %s, tasks: {hello: {builtin: echo}}}", queue)}
	a := s.Write(t)
	instance.CommandIn(t, a.Dir, nil, nil, "queue", "declare", "-c", a.Config, queue, "--type", "classic").Want(t, 2)
	instance.CommandIn(t, a.Dir, nil, nil, "queue", "declare", "-c", a.Config, queue).Want(t, 0) // as the pool wants it
	a.Again(t, s)
	a.Healthy()
	info, err := os.Lstat(a.Socket)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := info.Mode(), fs.ModeSocket|0o600; got != want {
		t.Errorf("mode of the socket: got %v, want %v", got, want)
	}
	second := instance.CommandIn(t, a.Dir, nil, nil, "run", "-c", a.Config).Want(t, 1)
	if !strings.Contains(second.Stderr, a.Socket) || !strings.Contains(second.Stderr, fmt.Sprintf("another instance is listening there, with pid %d", a.Cmd.Process.Pid)) {
		t.Errorf("the second instance says: %s", second.Stderr)
	}
	a.Healthy()
	instance.CommandIn(t, a.Dir, nil, nil, "stop", "-c", a.Config).Want(t, 0)
	if code := a.Wait(); code != 0 {
		t.Errorf("exit status after stop: got %d, want 0", code)
	}
	if _, err := os.Lstat(a.Socket); err == nil {
		t.Error("the socket is still there")
	}
	instance.CommandIn(t, a.Dir, nil, nil, "tree", "--socket", a.Socket).Want(t, 3)
}

// TestGaveUp: a root supervisor that gives up ends the process with 70.
func TestGaveUp(t *testing.T) {
	r, queue := instance.Begin(t)
	needProc(t) // a directory that is there and takes no socket
	s := instance.Setup{
		URL: r.URL, Env: []string{"MAGNE_CONTROL_SOCKET=/proc/magne.sock"},
		Pools: fmt.Sprintf("p: {queue: %s, tasks: {hello: {builtin: echo}}}", queue),
	}
	a := instance.Launch(t, s)
	if code := a.Wait(); code != 70 {
		t.Errorf("exit code: got %d, want 70", code)
	}
	if !strings.Contains(a.Stderr.String(), "/proc/magne.sock") {
		t.Errorf("stderr does not say why: %s", a.Stderr.Tail())
	}
}

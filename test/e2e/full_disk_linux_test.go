package e2e_test

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/supervisor"
)

func TestAFullDiskIsFreedByAPurge(t *testing.T) {
	t.Parallel()
	s := instance.Setup{Pools: "work: {tasks: {hello: {builtin: echo}}}\nother: {tasks: {hello: {builtin: echo}}}"}
	a := s.Write(t)
	if err := os.Mkdir(a.Data(), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount("none", a.Data(), "tmpfs", 0, "size=40m"); err != nil {
		t.Skipf("cannot mount a file system of 40 MiB: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(a.Data(), syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	a.Again(t, s)
	a.Healthy()
	a.Look(0, "publish", "--queue", "work", "--in", "24h", "-n", "300", "hello")
	a.Look(0, "queue", "declare", "backlog")
	large := strings.Repeat(`["`+strings.Repeat("x", 100_000)+`"]`+"\n", 300)
	sender := instance.Spawn(t, a.Dir, nil, strings.NewReader(large), "publish", "--url", "amqp://guest:guest@"+a.Listen+"/", "--queue", "backlog", "--from", "-", "hello")
	a.Says("disk is full")
	sender.Kill()

	// The pool other has no binding to the delay queues yet, and adds it at this start.
	a.Stop()
	a.Again(t, s)
	a.Until("the warning names the queues", func(root *supervisor.Node, _ int) bool {
		return strings.Contains(fmt.Sprint(supervisor.Warnings(root)), "They are in backlog, magne.v1.delay.")
	})
	if log := a.Stderr.String(); strings.Contains(log, "no space left on disk") {
		t.Errorf("the broker has refused a declaration:\n%s", log)
	}
	instance.Contains(t, a.Look(1, "broker", "status"), "has messages of backlog, magne.v1.delay.")

	a.Look(0, "queue", "purge", "--yes", "backlog")
	a.Says("disk space is available again")
	a.Look(0, "publish", "--queue", "other", "hello")
	a.Settled("other", 1)
	delayed := a.Look(0, "delayed", "list", "-n", "1000", "-o", "json")
	if got := strings.Count(delayed, `"task": "hello"`); got != 300 {
		t.Errorf("got %d delayed jobs, want 300", got)
	}
}

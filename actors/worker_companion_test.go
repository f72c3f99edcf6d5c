package actors

import (
	"os"
	"slices"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/supervisor"
)

// TestCompanion: it answers while the workers are busy, takes no task of the queue, comes back
// when it is killed, and is replaced with them.
func TestCompanion(t *testing.T) {
	var pool Pool
	c, fifo := new(Companion), t.TempDir()+"/gate"
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	r, finish := processRig(t, func(p *Pool) { p.Workers, p.Companion = 1, c; pool = *p })
	pid := func() int {
		t.Helper()
		if got, err := c.Call(t.Context(), "double", []byte("[4]")); err != nil || string(got) != "8" {
			t.Fatalf("got %s, %v, want 8", got, err)
		}
		var n *supervisor.Node
		r.soon("it is in the tree", func() bool { n = r.system.system.Inspect(companionID("work")); return n != nil && n.PID != nil })
		return *n.PID
	}
	r.task("blocks", "gate", `"`+fifo+`"`)
	r.task("waits", "double", "1")
	first := pid()
	for range 5 { // more than the pool's restart limit
		if _, err := c.Call(t.Context(), "suicide", nil); err == nil {
			t.Error("a call has succeeded that has killed the companion")
		}
	}
	second := pid()
	if acked := r.stats().Acked; first == second || acked != 0 {
		t.Errorf("the companion was %d and is %d; %d tasks are done, want none", first, second, acked)
	}
	if err := os.WriteFile(fifo, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r.soon("both are done", func() bool { return r.stats().Acked == 2 })

	pool.Process = new(*pool.Process)
	pool.Process.Spec.Env = append(slices.Clone(pool.Process.Spec.Env), "VERSION=2")
	if err := r.system.ReplacePool(t.Context(), pool); err != nil {
		t.Fatal(err)
	}
	if pid() == second {
		t.Error("the workers are new, and the companion is not")
	}
	if err := finish(); err != nil {
		t.Error(err)
	}
}

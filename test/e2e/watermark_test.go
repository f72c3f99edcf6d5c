package e2e_test

import (
	"fmt"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// TestWatermarks: in flight never exceeds high, and the pool pauses there and
// goes on at low, many times, until all is done.
func TestWatermarks(t *testing.T) {
	r, queue := instance.Begin(t)
	e := instance.NewEndpoint(t)
	e.Hold()
	const published, high, low = 10_000, 1000, 400
	s := instance.Setup{URL: r.URL, Pools: fmt.Sprintf(`p:
  queue: %s
  workers: 8
  slots: 125
  watermarks: {high: %d, low: %d}
  tasks: {nap: {builtin: sleep}, hook: {http: {url: %q}}}
`, queue, high, low, e.URL)}
	// The tasks are there before the consumer, so that it is never the publisher
	// that sets the pace.
	a := instance.Start(t, s) // declares the queue
	a.Stop()
	instance.PublishNumbers(t, a, "hook", 0, high) // these block, so the pool fills even if the broker delivers slowly
	instance.CommandIn(t, a.Dir, nil, nil, "publish", "-c", a.Config, "-n", fmt.Sprint(published-high), "nap", "0.3").Want(t, 0)
	a.Again(t, s)
	a.UntilNode("router:p", "paused", func(n *supervisor.Node) bool { return n.State == "paused" })
	e.Release()
	peak, pauses, looks := 0, 0, 0
	testenv.Eventually(t, "all tasks done", func() (bool, any) {
		a.Running()
		root, _ := a.Tree()
		n := instance.Find(root, "router:p")
		if n == nil {
			t.Fatal("the tree has no router:p")
		}
		if instance.Number(n.High) != high || instance.Number(n.Low) != low {
			t.Fatalf("watermarks: got %d and %d, want %d and %d", instance.Number(n.High), instance.Number(n.Low), high, low)
		}
		looks++
		peak, pauses = max(peak, instance.Number(n.InFlight), instance.Number(n.Peak)), instance.Number(n.Pauses)
		if *n.Paused && n.State != "paused" {
			t.Fatalf("paused, but its state is %s", n.State)
		}
		return instance.Number(n.Settled) == published, fmt.Sprintf("settled %d", instance.Number(n.Settled))
	})
	t.Logf("%d looks: peak in flight %d, %d pauses", looks, peak, pauses)
	if peak > high {
		t.Errorf("peak in flight: got %d, want at most %d", peak, high)
	}
	if pauses < 1 {
		t.Error("it has never paused")
	}
	// All jobs are done, so the pool has resumed after each pause.
	if root, code := a.Tree(); code != 0 || *instance.Find(root, "router:p").Paused {
		t.Errorf("at the end: exit code %d, paused %v", code, *instance.Find(root, "router:p").Paused)
	}
	a.Stop()
}

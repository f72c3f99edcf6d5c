package actors

import (
	"slices"
	"testing"

	"github.com/magne-actors/magne-actors/supervisor/process"
)

// readyProcesses returns a group of n slots that behave as if their processes had started.
func readyProcesses(n int) *sharedProcesses {
	g := &sharedProcesses{size: n}
	for range n {
		g.slots = append(g.slots, &sharedSlot{capacity: func() process.Capacity { return process.Capacity{Running: 2} }})
	}
	return g
}

// wantProcess gives w a job, and checks the index of the process that gets it. -1 stands for none.
func wantProcess(t *testing.T, g *sharedProcesses, w *workerRow, want int) {
	t.Helper()
	if got := slices.Index(g.slots, g.acquire(w)); got != want {
		t.Fatalf("got process %d, want %d", got, want)
	}
}

func TestASharedProcessRunsTheJobsOfOneWorkerAtATime(t *testing.T) {
	g := readyProcesses(2)
	var a, b, c workerRow
	wantProcess(t, g, &a, 0)
	wantProcess(t, g, &a, 0)
	wantProcess(t, g, &b, 1)
	wantProcess(t, g, &c, -1)

	g.release(g.slots[0])
	wantProcess(t, g, &c, -1) // a has another job

	g.release(g.slots[0])
	wantProcess(t, g, &b, 1) // b keeps its process, although an earlier one is free
	wantProcess(t, g, &c, 0)
	wantProcess(t, g, &a, -1)
}

func TestASharedProcessGetsNoJobsWhileItRestarts(t *testing.T) {
	g := readyProcesses(2)
	var a, b workerRow
	wantProcess(t, g, &a, 0)
	g.slots[0].capacity = func() process.Capacity { return process.Capacity{} }
	wantProcess(t, g, &a, 1)
	g.release(g.slots[0])
	wantProcess(t, g, &b, -1)
}

func TestAutoscalingStopsNoSharedProcessThatHasJobs(t *testing.T) {
	g := readyProcesses(4)
	var a, b, c workerRow
	wantProcess(t, g, &a, 0)
	wantProcess(t, g, &b, 1)
	if got := g.shrink(1); got != 2 {
		t.Fatalf("got %d processes while the second has a job, want 2", got)
	}
	wantProcess(t, g, &c, -1) // the withdrawn processes are about to stop

	g.release(g.slots[0])
	g.release(g.slots[1])
	if got := g.shrink(1); got != 1 {
		t.Errorf("got %d processes after the jobs have ended, want 1", got)
	}
}

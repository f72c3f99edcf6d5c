package treeview

import (
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

func TestPoolLineCountsTheJobsThatItsSentenceLacks(t *testing.T) {
	for condition, want := range map[control.Condition]string{
		control.Busy:    "Queued: 1,002.",
		control.Paused:  "Queued: 1,002. Retries waiting: 3.",
		control.Stopped: "Queued: 1,002. Waiting for a limit: 7. Retries waiting: 3.",
	} {
		p := &control.PoolWork{Condition: condition, Messages: new(1000), Queued: 2, Retrying: 3, Backlog: control.Backlog{"api": 7}}
		if got := waitingJobs(p, new(control.QueuedCounter).Pool(p)); got != want {
			t.Errorf("%s: got %q, want %q", condition, got, want)
		}
	}
}

func TestStatusDoesNotCountRequestsToTheJobStore(t *testing.T) {
	pool := func(id string, n int64) *supervisor.Node {
		return &supervisor.Node{ID: id, Children: []*supervisor.Node{
			{Kind: treenode.Router, InFlight: &n, Settled: &n, Dead: &n},
			{Kind: treenode.Pool, Children: []*supervisor.Node{{Kind: treenode.Worker, Running: &n}}},
		}}
	}
	root := &supervisor.Node{Children: []*supervisor.Node{pool(jobstore.Queue+"@1", 2), pool("work@1", 1), pool(jobstore.Queue+"@2", 4)}}
	s := control.StatusOf(fleet.Identity{}, root)
	const want = "\n1 job running, 1 delivery in flight, 1 settled, 1 dead letter "
	if got := Status(&s, time.Time{}, Options{}); !strings.Contains(got, want) {
		t.Errorf("got:\n%s\nwant %q", got, want)
	}
	if s.Running != 7 || s.InFlight != 7 || s.Settled != 7 || s.Dead != 7 {
		t.Errorf("got %+v, want the sums over all pools for JSON", s)
	}
}

func TestStatusCountsDroppedResultsAndStaysHealthy(t *testing.T) {
	s := &control.Status{Health: control.Healthy, Pools: []control.PoolWork{
		{Pool: "mail", Condition: control.Idle},
		{Pool: "work", Condition: control.Idle, DroppedResults: control.DroppedResults{"a\x1b": 3, "embed": 1100}},
	}}
	got := Status(s, time.Time{}, Options{})
	if !strings.Contains(got, "\n  Dropped results: 1,100 of embed, 3 of a") || strings.Count(got, "Dropped") != 1 {
		t.Errorf("got:\n%s\nwant the counts of the pool work", got)
	}
	if !strings.Contains(got, "HEALTHY") || strings.Contains(got, "\x1b") {
		t.Errorf("got %q, want a healthy instance and no control characters", got)
	}
}

package top

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/supervisor"
)

func TestPoolsOnOneQueueAreCountedOnce(t *testing.T) {
	root := &supervisor.Node{ID: "root"}
	for _, id := range []string{"router:a", "router:b"} {
		root.Children = append(root.Children, &supervisor.Node{
			ID: id, Kind: "router", Queued: new(int64(3)), Backlog: map[string]int64{"api": 7},
			Queue: &supervisor.Queue{Name: "q", Messages: new(2_500_000), Prefetched: 2},
		})
	}
	s := Measure(Snapshot{}, Snapshot{Root: root})
	got := []any{queued(&s.Nodes[1]), queued(&s.Nodes[2]), s.allQueued.Total().Cell(), s.Queued, s.Backlog}
	if diff := cmp.Diff([]any{"2.5M", "+2", "2500004", int64(6), int64(7)}, got); diff != "" {
		t.Errorf("both rows, the total, and the JSON fields queued and backlog (-want +got):\n%s", diff)
	}
}

package restart

import (
	"context"
	"time"

	"github.com/magne-actors/magne-actors/internal/program/treequery"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

const startPoll = 100 * time.Millisecond

// SlotsBelow returns the worker processes at and below the node id, in all replicas.
func SlotsBelow(root *supervisor.Node, id string) (slots []*supervisor.Node) {
	for _, top := range treequery.FindAll(root, id) {
		for _, n := range treequery.Flat(top) {
			if n.Kind == treenode.Slot {
				slots = append(slots, n)
			}
		}
	}
	return slots
}

// AwaitFirstStarts blocks until each worker process below a restarted node is up, or has failed to start once. It
// returns a worker that has failed, or nil.
func AwaitFirstStarts(ctx context.Context, in Instance, id string) (failed *supervisor.Node) {
	starts := firstStarts{}
	for {
		root, err := in.Tree(ctx)
		if err != nil {
			return nil // the restart itself has succeeded
		}
		if pending, failed := starts.judge(SlotsBelow(root, id)); !pending {
			return failed
		}
		select {
		case <-time.After(startPoll):
		case <-ctx.Done():
			return nil
		}
	}
}

// firstStarts has the generation with which each worker was first seen starting, or hasStarted.
type firstStarts map[string]int64

const hasStarted = -1

// judge reports whether a worker is still in its first start, and returns one whose start has failed.
func (f firstStarts) judge(slots []*supervisor.Node) (pending bool, failed *supervisor.Node) {
	for _, n := range slots {
		first, seen := f[n.ID]
		isLater := seen && n.Generation > first
		switch {
		case n.Scaling, first == hasStarted:
		case n.State == treenode.Up, isLater && n.LastExitWhy == "": // its first process has exited as asked
			f[n.ID] = hasStarted
		case n.State == treenode.Backoff, n.State == treenode.Failed, isLater:
			return false, n
		case n.State == treenode.Starting:
			pending = true
			if n.PID != nil { // before that, the generation may be that of the previous process
				f[n.ID] = n.Generation
			}
		}
	}
	return pending, nil
}

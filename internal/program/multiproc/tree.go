package multiproc

import (
	"fmt"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Relabel appends the replica's number to every node id in its tree, so that mail/3 becomes mail/3@2.
// It changes n in place and returns it.
func Relabel(n *supervisor.Node, number int) *supervisor.Node {
	if n == nil {
		return nil
	}
	n.ID = control.At(n.ID, number)
	for _, c := range n.Children {
		Relabel(c, number)
	}
	return n
}

// Part is the supervision tree of one replica.
type Part struct {
	Replica int
	Tree    *supervisor.Node // already passed through Relabel; nil if the replica has not responded yet
	Age     time.Duration    // the age of a cached Tree; 0 if Tree is current
}

// Stale is the state of a replica that does not respond, and whose cached tree is shown instead.
const Stale = "stale"

// Merge attaches each replica's tree below that replica's node in root, and returns root. It changes
// root but not the replicas' trees.
func Merge(root *supervisor.Node, parts []Part) *supervisor.Node {
	if root == nil {
		return nil
	}
	byID := make(map[string]*Part, len(parts))
	for i := range parts {
		byID[nodeID(parts[i].Replica)] = &parts[i]
	}
	var walk func(n *supervisor.Node)
	walk = func(n *supervisor.Node) {
		for _, c := range n.Children {
			walk(c)
		}
		p := byID[n.ID]
		if p == nil || n.Kind != treenode.Replica || p.Tree == nil {
			return
		}
		n.Children = []*supervisor.Node{p.Tree}
		if p.Age > 0 {
			n.Detail = fmt.Sprintf("does not answer: the tree below is %v old", p.Age.Round(100*time.Millisecond))
			if n.State == treenode.Up {
				n.State = Stale
			}
		}
	}
	walk(root)
	return root
}

func nodeID(number int) string { return fmt.Sprintf("copy/%d", number) }

// Started reports whether the replica with this tree has finished starting: it is connected to the
// broker, and no router is still connecting, starting or down.
func Started(tree *supervisor.Node) bool {
	if tree == nil || tree.State != treenode.Up {
		return false
	}
	ok := true
	visit(tree, func(n *supervisor.Node) {
		switch n.Kind {
		case treenode.Broker:
			ok = ok && n.State == treenode.Connected
		case treenode.Router:
			ok = ok && !slices.Contains([]string{treenode.Connecting, treenode.Starting, treenode.Down}, n.State)
		}
	})
	return ok
}

// HasWorkingPool reports whether any of the user's pools in the merged tree consumes, or is paused but not parked.
func HasWorkingPool(root *supervisor.Node) bool {
	stopped := []string{treenode.Connecting, treenode.Starting, treenode.Down, treenode.Failed}
	found := false
	visit(root, func(n *supervisor.Node) {
		if id, _ := control.CutReplica(n.ID); n.Kind == treenode.Router && id != "router:"+jobstore.Queue {
			found = found || !slices.Contains(stopped, n.State) && n.HeldBy != treenode.HeldByParking
		}
	})
	return found
}

// Summary describes the merged tree in one line: "3/3 replicas, 24/24 workers ready, 7 in flight".
func Summary(root *supervisor.Node) string {
	var replicas, up, workers, ready, flights int64
	visit(root, func(n *supervisor.Node) {
		switch n.Kind {
		case treenode.Replica:
			replicas++
			up += truth(n.State == treenode.Up)
		case treenode.Worker, treenode.Slot:
			workers++
			ready += truth(control.StateHealth(n.State) == control.Healthy)
		case treenode.Router:
			if n.InFlight != nil {
				flights += *n.InFlight
			}
		}
	})
	return fmt.Sprintf("%d/%d replicas, %d/%d workers ready, %d in flight", up, replicas, ready, workers, flights)
}

func truth(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

// visit calls f for each node of a tree, which may be nil.
func visit(n *supervisor.Node, f func(*supervisor.Node)) {
	if n == nil {
		return
	}
	f(n)
	for _, c := range n.Children {
		visit(c, f)
	}
}
